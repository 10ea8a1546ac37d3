package feature

// Effects describes to operators what a finalization turns on. CHANGELOG.md has the details.
func Effects() []string {
	return []string{
		"stores and backups get the formats of release 2.0",
		"a delete that asks for an erase removes the message's bytes from the log and from new backups",
		"an invited site's mirrors go on after a restore of the hub, and a restored site gives its devices no old commands, except retained ones",
		"after a restore, a bridge fetches the far side's retained values once",
		"a failed upload of an object leaves its old version in place",
		"streams drop a publisher's headers Holdfast-Sender and Holdfast-Time, and can record the verified sender",
		"a stranger with a device's client ID gets a persistent MQTT session of its own, also if its ACL has %c",
		"in a cluster with a domain and a link, acks name the domain; the rules in JWTs and at the other end must permit that form",
	}
}
