package plan

import (
	"bytes"
	"slices"
	"strings"
)

// The decisions of a deployment that reaches its machines through the site's uplink.

// Delivery says how a new release reaches a machine.
type Delivery int

const (
	// Direct uploads the release together with the member's files.
	Direct Delivery = iota
	// Deferred leaves the release out until the operator has agreed. The installed program checks the files meanwhile.
	Deferred
	// Delivered takes the release from the bundle that the machine has received.
	Delivered
)

// Uplink has the state of one account's leaf node remotes.
type Uplink struct {
	Configured int `json:"configured"`
	Connected  int `json:"connected"`
}

// UseUplink adapts a new plan to a slow line that the change itself may break.
func (p *Plan) UseUplink() {
	p.ThroughUplink = true
	p.DeferRelease()
	for _, c := range p.Changes {
		// A reload may keep the open connection, and so hide that the next dial fails. It would also reach all members
		// at once, whereas the restarts stop at the first member that loses its uplink.
		if c.Machine.Running && !c.Member.Leaving && c.changesDial() {
			c.Due.Restart, c.Due.Reload = true, c.Due.Secret
		}
	}
}

// DeferRelease keeps a new release out of the uploads before the question.
func (p *Plan) DeferRelease() {
	for _, c := range p.Changes {
		if c.NewProgram() {
			c.Delivery = Deferred
		}
	}
}

// changesDial reports whether the node may dial its hub in another way.
func (c *Change) changesDial() bool {
	old := c.Machine.Config
	if old == nil || old.Dial != c.Member.Config.Dial {
		return true
	}
	aboutLeafNodes := func(path string) bool {
		both := slices.Concat(c.Files[path].Content, c.Machine.Files[path].Content)
		return c.inNATSSyntax(path) && bytes.Contains(bytes.ToLower(both), []byte("leaf"))
	}
	return slices.ContainsFunc(c.changedConfig(), aboutLeafNodes)
}

// LostUplink names the first of the members whose node has lost an uplink with its change, or returns "". The others
// may still carry the deployment, so a working connection does not show that.
func LostUplink(changes []*Change, services Services) string {
	for _, c := range changes {
		before, now := c.Machine.uplinks(), services[c.Member.Name].uplinks()
		if c.Machine.Trial.State == Pending { // the change that this run continues may have broken them already
			before.Connected = before.Configured
		}
		complete := now.Connected > 0 && now.Connected == now.Configured
		if now.Connected < before.Connected && !complete {
			return "the uplink of " + c.Member.Name + " has not returned"
		}
	}
	return ""
}

func (s Service) uplinks() (sum Uplink) {
	if s.Status == nil {
		return sum
	}
	for _, u := range s.Status.Uplinks {
		sum.Configured += u.Configured
		sum.Connected += u.Connected
	}
	return sum
}

func (p *Plan) describeUplink() string {
	var b strings.Builder
	if p.ThroughUplink && p.lastingStep() != "" {
		b.WriteString("If the uplink does not return after a step that is not taken back, somebody must reach the site in another way.\n")
	}
	if slices.ContainsFunc(p.Changes, func(c *Change) bool { return c.Delivery == Deferred }) {
		b.WriteString("The new release is sent only after this plan is accepted. It checks the files again before any machine changes.\n")
	}
	return b.String()
}
