package natsembed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream"
)

// An ack in the short form crosses links, and reaches every consumer of that name. So a cluster with a domain and a link
// sends the long form, which names the domain. But a rule that knows only the short form would then stop working.
// While the files have such a rule, the node keeps the short form and warns. If a setting or a gateway demands the long
// form, the node warns of a denial that no longer holds.

const ackPrefix, flowPrefix = "$JS.ACK.", "$JS.FC."

// anyScope stands for every domain and account in the long form. Only a rule with it means the same as one in the short form.
const anyScope = "*.*"

// shortForms has the prefix of each kind of reply subject, and the number of tokens that follow the consumer's name.
var shortForms = map[string]int{ackPrefix: 5, flowPrefix: 1}

// shortAckRules describe the first permission, export or import that covers only the short form, and the first such denial.
// Each is "" if there is none.
type shortAckRules struct{ first, denial string }

// findShortAckRules leaves out the permissions to subscribe. At a hub they are about the consumers of a leaf node.
func (in *included) findShortAckRules() shortAckRules {
	var scopes, grants, denials []string
	for _, a := range in.served() {
		scopes = append(scopes, jetstream.ReplyScope(in.domain, a.name))
	}
	deniedScopes := scopes
	if in.hasLeafLinks() { // the short form denies the acks to every linked cluster too
		deniedScopes = []string{anyScope}
	}
	examine := func(found *[]string, scopes, patterns []string, format string, owner string) {
		if at := slices.IndexFunc(patterns, func(p string) bool { return lacksLongForm(p, patterns, scopes) }); at >= 0 {
			*found = append(*found, fmt.Sprintf(format, patterns[at], owner))
		}
	}
	examineUser := func(name string, p *server.Permissions) {
		if p != nil && p.Publish != nil {
			examine(&grants, scopes, p.Publish.Allow, "the permission %q of user %q", name)
			examine(&denials, deniedScopes, p.Publish.Deny, "the denial %q of user %q", name)
		}
	}
	for _, u := range slices.Concat(in.options.Users, in.options.LeafNode.Users) {
		examineUser(u.Username, u.Permissions)
	}
	for _, u := range in.options.Nkeys {
		examineUser(u.Nkey, u.Permissions)
	}
	for _, a := range in.accounts {
		examine(&grants, scopes, a.exported, "the export %q of account %q", a.name)
		examine(&grants, scopes, a.imported, "the import %q of account %q", a.name)
	}
	for _, remote := range in.remotes {
		examine(&denials, deniedScopes, remote.DenyImports, "%q in deny_imports of account %q", cmp.Or(remote.LocalAccount, server.DEFAULT_GLOBAL_ACCOUNT))
	}
	return shortAckRules{first: firstOf(slices.Concat(grants, denials)), denial: firstOf(denials)}
}

func (in *included) hasLeafLinks() bool {
	return len(in.remotes) > 0 || in.options.LeafNode.Port != 0
}

// firstOf goes by the alphabet, because the server's order of users is random.
func firstOf(rules []string) string {
	if len(rules) == 0 {
		return ""
	}
	return slices.Min(rules)
}

// lacksLongForm reports whether a pattern matches replies in the short form whose long form no pattern of its list covers.
func lacksLongForm(pattern string, list, scopes []string) bool {
	prefix, short := shortRepliesOf(pattern)
	return short != "" && len(scopes) > 0 && !slices.ContainsFunc(scopes, func(scope string) bool {
		long := prefix + scope + "." + short
		return slices.ContainsFunc(list, func(other string) bool { return server.SubjectMatchesFilter(long, other) })
	})
}

// shortRepliesOf returns the replies in the short form that a pattern names, apart from their prefix. They are "" if there are none.
func shortRepliesOf(pattern string) (prefix, replies string) {
	const names = 2 // of the stream and the consumer
	for prefix, tail := range shortForms {
		rest, isOfKind := strings.CutPrefix(pattern, prefix)
		if !isOfKind {
			continue
		}
		tokens := strings.Split(rest, ".")
		if last := len(tokens) - 1; tokens[last] == ">" && last < names+tail {
			tokens = append(tokens[:last], slices.Repeat([]string{"*"}, names+tail-last)...)
		}
		// An ack ends with numbers. A name in their place belongs to the long form.
		isName := func(token string) bool { return token != "*" && strings.Trim(token, "0123456789") != "" }
		if len(tokens) == names+tail && !slices.ContainsFunc(tokens[names:], isName) {
			return prefix, strings.Join(tokens, ".")
		}
	}
	return "", ""
}

// sharedSubjects returns the subjects of a list of exports or imports.
func sharedSubjects(list any) (subjects []string) {
	entries, _ := list.([]any)
	for _, entry := range entries {
		for _, kind := range []string{"service", "stream"} {
			subject, isExport := setting(entry, kind).(string)
			if !isExport {
				subject, _ = setting(setting(entry, kind), "subject").(string)
			}
			if subject != "" {
				subjects = append(subjects, mappingFunction.ReplaceAllLiteralString(subject, "*"))
			}
		}
	}
	return subjects
}

// shortAckWarning returns "" unless a rule decides the form, or the form voids a denial. A void grant shows by its refusals.
func (t *topology) shortAckWarning(rules shortAckRules) string {
	remedy := fmt.Sprintf("add the same subject with %q before the stream's name, and reload", anyScope+".")
	switch {
	case t.scopedReplies && rules.denial != "":
		return fmt.Sprintf("%s has no effect, because it covers only acks without the domain, and this node's acks have that; %s", rules.denial, remedy)
	case t.mayScopeReplies && rules.first != "":
		return fmt.Sprintf("an ack can reach a consumer of the same name in a linked cluster, because %s covers only acks without the domain; "+
			"%s; or accept that risk with `js_ack_fc_v2: false` in feature_flags, and restart", rules.first, remedy)
	}
	return ""
}
