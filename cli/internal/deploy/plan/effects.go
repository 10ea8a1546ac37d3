package plan

import (
	"fmt"
	"slices"
)

// Effect is one thing that the operator allows with a plan. A later plan that has no other effects needs no new question.
type Effect struct {
	Text    string
	Content string // a hash that tells two effects of one text apart; it is never shown
}

// Effects returns the effects of a plan. A file is generated if each plan has another content for it, as for a new key.
func (p *Plan) Effects(h History, generated func(path string) bool) (effects []Effect) {
	add := func(applies bool, content, format string, args ...any) {
		if applies {
			effects = append(effects, Effect{fmt.Sprintf(format, args...), content})
		}
	}
	for _, c := range p.Changes {
		name := c.Member.Name
		if c.NewProgram() {
			add(true, c.Release.Files[ProgramFile].Hash, "install holdfast %s on %s", c.Release.Name, name)
		}
		for _, path := range c.Write {
			content := c.Files[path].Hash
			if generated(path) {
				content = ""
			}
			add(true, content, "write this version of %s on %s", shortName(path), name)
		}
		for _, path := range c.Remove {
			add(true, "", "remove %s on %s", shortName(path), name)
		}
		add(c.Enable, "", "enable the service on %s", name)
		add(c.Backups, "", "turn on the nightly backup on %s", name)
		add(c.Start || c.Due.Restart, "", "start or restart %s", name)
		// It names no member, because the leader may have to reload, and may change.
		add(c.Start || c.Due != Due{}, "", "reload the nodes")
		add(!h.Knows(c.Member, c.Machine), c.Machine.Record.ID(), "replace an unknown deployment on %s", name)
	}
	for _, e := range p.Edits {
		add(true, e.Found.Hash, "replace the edited %s on %s", shortName(e.Path), e.Member.Name)
	}
	for _, a := range p.Absent {
		add(!a.Member.Leaving, "", "go on without %s", a.Member.Name)
	}
	for _, loss := range p.Outlook.Losses { // without the amounts, which change with every message
		add(true, "", "hide or delete messages (%s)", loss.Text)
	}
	for _, cut := range p.Outlook.CutOff {
		add(true, "", "cut connections off (%s)", cut.Text)
	}
	add(p.StartsEmpty(), "", "start an empty site")
	add(p.Final(), "", "make a change that cannot be taken back")
	return effects
}

// Novelties names what one site should try before many get it: a deployment as such, edited files, and each new program.
func (p *Plan) Novelties() []string {
	names := []string{"a deployment"}
	for _, c := range p.Changes {
		if len(c.changedConfig()) > 0 {
			names = append(names, "edited files")
		}
		if c.NewProgram() {
			names = append(names, c.Release.Files[ProgramFile].Hash)
		}
	}
	return names
}

// Beyond returns the texts of the effects that are not among the allowed ones.
func Beyond(effects, allowed []Effect) (texts []string) {
	for _, e := range effects {
		if !slices.Contains(allowed, e) && !slices.Contains(texts, e.Text) {
			texts = append(texts, e.Text)
		}
	}
	return texts
}
