package cli

import (
	"fmt"
	"testing"
)

func TestCheckNamesTheSpellingOfTheOtherProtocolsWildcard(t *testing.T) {
	acl := writeFile(t, "acl", "topic read acl.>\npattern deny %c/*\n")
	mosquitto := writeFile(t, "mosquitto.conf", "acl_file "+acl)
	nats := writeFile(t, "nats.conf", `authorization { users = [{user: a, password: b, permissions: {subscribe: {deny: ["denied/# q"]}}}] }`)
	file := writeFile(t, "holdfast.toml", fmt.Sprintf(`store = %q
nats.include = %q
mqtt.include = %q
[[stream]]
name = "S"
subjects = ["sensors/#", "+/state"]
sources = [{ name = "O", filter_subject = "source/+" }]
republish = { src = "sensors/#", dest = "again" }
[[stream.consumer]]
name = "c"
filter_subject = "sensors/+/heat"
[[user]]
name = "pump"
password_hash = "$2a$04$%053d"
publish = ["pumps.#"]
`, t.TempDir(), nats, mosquitto, 0))
	expect(t, "check -c "+file, 0, "is valid",
		"warning: "+file+`:6: stream "S": "sensors/#" is a NATS subject here, in which only * and > between dots are wildcards; `+
			`if you mean a wildcard, write "sensors.>"`,
		`write "FIRST_LEVEL.state"`, `:7: stream "S": "source/+"`, `:8: stream "S": "sensors/#"`, `:11: consumer "c"`, `write "sensors.*.heat"`,
		"warning: "+file+`:15: user pump: "pumps.#"`, `write "pumps.>", "pumps"`, `write "denied.>", "denied"`, `acl:1: "acl.>" is an MQTT filter`, `write "%c/+"`)
}
