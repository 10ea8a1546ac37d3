package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/mosquitto/conf"
	"holdfast/mesh/transport"
	"holdfast/protocol"
	"holdfast/wal"
)

// check complains of everything that is wrong with a complete configuration.
// It reads the files that the configuration names; it does not try whether an
// address is free or the store can be opened.
func (c *Config) check(further []func(*Config)) {
	c.checkNames()
	c.checkStore()
	c.checkAddresses()
	c.checkOwnPorts()
	c.checkMemberAddresses()
	c.checkInclude()
	c.checkClientPort()
	c.checkUsers()
	c.checkRateLimits()
	c.checkWhenMajorityLost()
	c.checkLog()
	c.checkStan()
	c.checkFleet()
	c.checkTunnel()
	c.checkArchive()
	c.checkRecord()
	c.checkHTTP()
	c.checkMQTT()
	c.warnOfHub()
	c.checkCopyRate()
	c.checkCredentials()
	for _, check := range further {
		check(c)
	}
}

// Complain is for further checks (see Load): it notes what is wrong with the value of a
// key, which is named by its path, such as nats.include.
func (c *Config) Complain(key, format string, args ...any) { c.source.complain(key, format, args...) }

// Note is for further checks: it adds to Notes.
func (c *Config) Note(key, format string, args ...any) { c.source.note(key, format, args...) }

// Warn is like Note, for a setting that puts data at risk.
func (c *Config) Warn(key, format string, args ...any) { c.source.warn(key, format, args...) }

// CheckName returns an error that says why a name is not allowed for a member or a cluster, or nil.
func CheckName(name string) error {
	if name == "" {
		return errors.New("the name is empty")
	}
	if why := badName(name); why != "" {
		return errors.New(why)
	}
	return nil
}

func (c *Config) checkNames() {
	members := c.Cluster.Members
	if c.Cluster.Name == "" {
		c.source.complain("cluster", "cluster.name is missing: use the same name on all nodes of this cluster, and a different name for each cluster")
	} else if why := badName(c.Cluster.Name); why != "" {
		c.source.complain("cluster.name", "cluster.name = %q: %s", c.Cluster.Name, why)
	}
	first := map[string]int{} // by lower-case name
	for i, m := range members {
		key := fmt.Sprintf("cluster.member[%d]", i)
		if m.Name == "" {
			c.source.complain(key, "the name of this member is missing")
			continue
		}
		if why := badName(m.Name); why != "" && c.source.lines[key] == 0 { // the default member list
			c.source.complain("name", "name = %q: %s", m.Name, why)
		} else if why != "" {
			c.source.complain(key+".name", "member name %q: %s", m.Name, why)
		}
		lower := strings.ToLower(m.Name)
		if j, taken := first[lower]; taken {
			c.source.complain(key+".name", "member name %q is already taken by member %d; names must differ in more than case", m.Name, j+1)
			continue
		}
		first[lower] = i
	}
	if !slices.ContainsFunc(members, func(m Member) bool { return !m.Leaving }) {
		c.source.complain("cluster.member[0].leaving", "every member has leaving = true: at least one member must stay")
	}
	switch {
	case c.Name == "":
		c.source.complain("name", "name is missing: set it to this node's name in the member list")
	case c.self() != nil:
	case c.ownsStore():
		c.source.note("name", "the member list lacks %q, so this node leaves the cluster; keep its entry with leaving = true until the change is complete, so that it starts on its usual ports", c.Name)
	case c.Name != c.source.runsAs:
		names := make([]string, len(members))
		for i, m := range members {
			names[i] = m.Name
		}
		c.source.complain("name", "name = %q is not among the members (%s)%s", c.Name, strings.Join(names, ", "), suggestion(c.Name, names))
	}
}

// ownsStore reports whether the store directory belongs to this member. The cluster may need that
// store to complete a change of its members.
func (c *Config) ownsStore() bool {
	owner, err := wal.OwnerOf(c.Store)
	return err == nil && owner == wal.Owner{Cluster: c.Cluster.Name, Member: c.Name}
}

// badName says what is wrong with the name of a member or cluster. Names occur
// in file names, certificates and subjects.
func badName(name string) string {
	if len(name) > protocol.MaxNameBytes {
		return fmt.Sprintf("at most %d characters are allowed", protocol.MaxNameBytes)
	}
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !letter && (i == 0 || r != '-' && r != '_') {
			return "letters (a-z), digits, - and _ are allowed, a letter or digit first"
		}
	}
	return ""
}

// Below the smallest limit of a store there is no room for messages beside what
// is kept in reserve; the largest is what a number in the file may be.
const (
	smallestRAMDiskMB    = 32
	smallestStoreLimitMB = 16
	largestStoreLimitMB  = math.MaxInt32
)

// largestScrubMBPerSecond is more than any disk gives.
const largestScrubMBPerSecond = 1000

// The bounds of nats.copy_kbit_per_s.
const smallestCopyKbit, largestCopyKbit = 8, 10_000_000

func (c *Config) checkCopyRate() {
	if rate := c.NATS.CopyKbitPerSecond; rate != 0 && (rate < smallestCopyKbit || rate > largestCopyKbit) {
		c.source.complain("nats.copy_kbit_per_s", "nats.copy_kbit_per_s = %d: must be from %d to %d; omit it for no cap", rate, smallestCopyKbit, largestCopyKbit)
	}
}

func (c *Config) checkStore() {
	if info, err := os.Stat(c.Store); err == nil && !info.IsDir() {
		c.source.complain("store", "store = %q is a file, but must be a directory", c.Store)
	}
	if rate := c.ScrubMBPerSecond; rate < 1 || rate > largestScrubMBPerSecond {
		c.source.complain("scrub_mb_per_s", "scrub_mb_per_s = %d: must be from 1 to %d", rate, largestScrubMBPerSecond)
	}
	if after := c.FindingsAfter; after != 0 && (after < time.Second || after > 24*time.Hour) {
		c.source.complain("findings_after", "findings_after = %q: must be from \"1s\" to \"24h\"; omit it for \"1m\"", after.String())
	}
	if interval := c.ScrubInterval; interval != 0 && interval < time.Second {
		c.source.complain("scrub_interval", "scrub_interval = %q: must be at least \"1s\"; omit it for \"24h\"", interval.String())
	}
	if limit := c.StoreLimitMB; limit != 0 && (limit < smallestStoreLimitMB || limit > largestStoreLimitMB) {
		c.source.complain("store_limit_mb", "store_limit_mb = %d: must be from %d to %d; omit it for no limit", limit, smallestStoreLimitMB, largestStoreLimitMB)
	}
	if size := c.RAMDiskMB; size != 0 && size < smallestRAMDiskMB {
		c.source.complain("ram_disk_mb", "ram_disk_mb = %d: must be at least %d; omit it for no RAM disk", size, smallestRAMDiskMB)
	}
}

// checkAddresses checks each address for itself.
func (c *Config) checkAddresses() {
	c.checkHosts()
	c.checkListen("nats.listen", c.NATS.Listen)
	c.checkListen("monitor.listen", c.Monitor.Listen)
	if c.Cluster.Listen != "" {
		c.checkListen("cluster.listen", c.Cluster.Listen)
	}
	if c.alone() {
		if self := c.self(); self != nil && self.Mesh != "" {
			c.checkListen(c.memberKey(self.Name, "mesh"), self.Mesh)
		}
		return // nobody dials it
	}
	if c.NATS.Routes != "" {
		c.checkListen("nats.routes", c.NATS.Routes)
	}
	for _, a := range c.memberAddresses() {
		if a.address == "" {
			c.source.complain(a.path, "%s of %s is missing: the HOST:PORT at which the other members reach it", a.key, a.owner)
		} else if why := notDiallable(a.address); why != "" {
			c.source.complain(a.path, "%s = %q of %s: %s", a.key, a.address, a.owner, why)
		}
	}
}

// checkHosts checks the hosts of the member list. The addresses that would follow from a wrong one get no complaint.
func (c *Config) checkHosts() {
	for i, m := range c.Cluster.Members {
		if m.Host == "" || notDiallable(net.JoinHostPort(m.Host, strconv.Itoa(DefaultMeshPort))) == "" {
			continue
		}
		entry := element("cluster.member", i)
		c.source.unusable(entry+".host", "host = %q of member %q: must be the machine's IP address or host name, without a port; for other ports, set mesh and routes", m.Host, m.Name)
	}
}

// alone reports whether this is a one-node cluster.
func (c *Config) alone() bool { return len(c.Cluster.Members) == 1 }

// memberKey is the path of a key of the first member of that name.
func (c *Config) memberKey(name, key string) string {
	i := slices.IndexFunc(c.Cluster.Members, func(m Member) bool { return m.Name == name })
	return fmt.Sprintf("cluster.member[%d].%s", i, key)
}

// notDiallable says why other machines cannot dial an address.
func notDiallable(address string) (why string) {
	host, port, why := splitAddress(address)
	switch {
	case why != "":
		return why
	case everyInterface(host):
		return "the other members need an address that they can connect to, such as 10.0.0.1:7422"
	case port == 0:
		return "the other members need a fixed port"
	}
	return ""
}

func everyInterface(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// memberAddress is an address in the member list.
type memberAddress struct {
	path, key string // such as cluster.member[0].mesh, and mesh
	owner     string // names the entry in a complaint
	address   string
}

func (c *Config) memberAddresses() (all []memberAddress) {
	for i, m := range c.Cluster.Members {
		entry, owner := fmt.Sprintf("cluster.member[%d].", i), fmt.Sprintf("member %q", m.Name)
		if m.Name == "" {
			owner = fmt.Sprintf("member %d of the list", i+1)
		}
		if !c.source.isUnusable(entry + "host") {
			all = append(all, memberAddress{entry + "mesh", "mesh", owner, m.Mesh}, memberAddress{entry + "routes", "routes", owner, m.Routes})
		}
	}
	return all
}

func (c *Config) checkListen(key, address string) {
	if _, _, why := splitAddress(address); why != "" {
		c.source.complain(key, "%s = %q: %s", key, address, why)
	}
}

// splitAddress takes host:port apart or says what is wrong with it.
func splitAddress(address string) (host string, port int, why string) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, "an address is HOST:PORT, such as 127.0.0.1:4222 or [::1]:4222"
	}
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Sprintf("port %q is not a number from 0 to 65535", text)
	}
	if _, err := netip.ParseAddr(host); err != nil && host != "" && !isHostName(host) {
		return "", 0, fmt.Sprintf("%q is not an IP address or a host name", host)
	}
	return host, int(number), ""
}

var (
	hostName    = regexp.MustCompile(`^[\pL\d_-]+(\.[\pL\d_-]+)*\.?$`)
	numericTail = regexp.MustCompile(`(^|\.)\d+\.?$`)
)

// isHostName tells a host name from a mistyped IP address: the last label of a name is never a
// number (RFC 1123, section 2.1).
func isHostName(host string) bool {
	return hostName.MatchString(host) && !numericTail.MatchString(host)
}

// listener is an address on which this node listens because of a key.
type listener struct {
	key, label, address string
	ofFile              conf.Socket // zero unless it is a listener of mqtt.include
}

func (c *Config) listeners() []listener {
	listeners := []listener{
		{key: "nats.listen", label: "nats.listen", address: c.NATS.Listen},
		{key: "monitor.listen", label: "monitor.listen", address: c.Monitor.Listen},
	}
	if self := c.self(); self != nil {
		// A key that is left out takes its value, and so its line, from this member's entry.
		own := func(key, address, memberKey string) listener {
			if c.source.lines[key] == 0 {
				return listener{key: c.memberKey(self.Name, memberKey), label: "its own " + memberKey + " address", address: address}
			}
			return listener{key: key, label: key, address: address}
		}
		if !c.alone() {
			listeners = append(listeners, own("nats.routes", c.NATS.Routes, "routes"))
		}
		listeners = append(listeners, own("cluster.listen", c.Cluster.Listen, "mesh"))
	}
	return listeners
}

// checkOwnPorts finds two of this node's listeners on one port.
func (c *Config) checkOwnPorts() {
	listeners := c.listeners()
	for i, b := range listeners {
		c.compare(listeners[:i], b)
	}
}

// CheckPort is for further checks: it complains if the address is malformed, or if this node listens on it
// already, also by an earlier call. The label says whose it is, the key where that comes from.
func (c *Config) CheckPort(key, label, address string) {
	c.addListener(listener{key: key, label: label, address: address})
}

func (c *Config) addListener(added listener) {
	if _, _, why := splitAddress(added.address); why != "" {
		c.source.complain(added.key, "%s (%s): %s", added.label, added.address, why)
	}
	if slices.Contains(c.source.listeners, added) { // a check may run twice
		return
	}
	c.compare(slices.Concat(c.listeners(), c.source.listeners), added)
	c.source.listeners = append(c.source.listeners, added)
}

func (c *Config) compare(listeners []listener, b listener) {
	for _, a := range listeners {
		if !a.collides(b) {
			continue
		}
		later := b.key
		if c.source.lines[a.key] > c.source.lines[b.key] || c.source.flags[a.key] != "" {
			later = a.key
		}
		remedy := "change one of them"
		if a.key == "monitor.listen" && b.key == "nats.include" {
			remedy = "remove that port from the included file, or remove listen from the table [monitor], or give it another port"
		}
		if a.key == b.key && a.ofFile.Interface != b.ofFile.Interface {
			remedy += ", or give each its own bind_interface"
		}
		c.source.complain(later, "%s (%s) and %s (%s) are the same port: this node needs both; %s", a.label, a.address, b.label, b.address, remedy)
	}
}

func (a listener) collides(b listener) bool {
	if a.ofFile.Port == 0 && b.ofFile.Port == 0 {
		return sameSocket(a.address, b.address)
	}
	return a.socket().Collides(b.socket())
}

// socket follows net.Listen, which takes 0.0.0.0 and :: for both families, and prefers the IPv4 address of a name.
func (a listener) socket() conf.Socket {
	host, port, _ := splitAddress(a.address) // a malformed address gets port 0, and so collides with nothing
	switch {
	case a.ofFile.Port != 0:
		return a.ofFile
	case everyInterface(host):
		return conf.Socket{Network: "tcp", Port: port}
	}
	return conf.Socket{Network: "tcp4", Host: host, Port: port}
}

// sameSocket reports whether two addresses cannot both be listened on.
func sameSocket(a, b string) bool {
	hostA, portA, whyA := splitAddress(a)
	hostB, portB, whyB := splitAddress(b)
	if whyA != "" || whyB != "" || portA != portB || portA == 0 {
		return false
	}
	resolved := strings.NewReplacer("localhost", "127.0.0.1")
	return resolved.Replace(hostA) == resolved.Replace(hostB) || everyInterface(hostA) || everyInterface(hostB)
}

// checkMemberAddresses finds an address that two members, or one member twice,
// would have.
func (c *Config) checkMemberAddresses() {
	first := map[string]memberAddress{}
	for _, a := range c.memberAddresses() {
		if _, port, why := splitAddress(a.address); why != "" || port == 0 {
			continue
		}
		if other, taken := first[a.address]; taken {
			c.source.complain(a.path, "%s = %q of %s is already the %s address of %s", a.key, a.address, a.owner, other.key, other.owner)
			continue
		}
		first[a.address] = a
	}
}

func (c *Config) checkInclude() {
	if c.NATS.Include == "" {
		usual := filepath.Join(filepath.Dir(c.source.file), "nats.conf")
		if _, err := os.Stat(usual); err == nil && c.source.file != "" {
			c.source.note("nats.include", `%s is not read; to apply its users and settings, set include = "nats.conf" in [nats]`, usual)
		}
		return
	}
	file, err := os.Open(c.NATS.Include)
	if err != nil {
		c.source.complain("nats.include", "nats.include: %v", err)
		return
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.IsDir() {
		c.source.complain("nats.include", "nats.include = %q is a directory, but must be a file", c.NATS.Include)
	}
}

func (c *Config) checkWhenMajorityLost() {
	switch value := c.Cluster.WhenMajorityLost; value {
	case "", Continue, Wait:
	default:
		c.source.complain("cluster.when_majority_lost", "cluster.when_majority_lost = %q: must be %q or %q%s",
			value, Continue, Wait, suggestion(value, []string{Continue, Wait}))
	}
}

// checkCredentials checks that others cannot read along or join.
func (c *Config) checkCredentials() {
	tls := &c.Cluster.TLS
	secret, operator := c.Cluster.SecretFile != "", *tls != TLS{}
	if secret && operator {
		c.source.complain("cluster.tls", "cluster.secret_file and [cluster.tls] are mutually exclusive: remove one")
	}
	if secret {
		if _, err := c.Secret(); err != nil {
			c.source.complain("cluster.secret_file", "cluster.secret_file: %v", err)
		}
	}
	const previous = "cluster.previous_secret_file"
	if _, err := c.PreviousSecret(); err != nil {
		c.source.complain(previous, "%s: %v", previous, err)
	} else if c.Cluster.PreviousSecretFile != "" && !secret {
		c.source.complain(previous, "%s needs cluster.secret_file with the new secret", previous)
	}
	if operator {
		if _, err := c.MeshTLS(); err != nil {
			c.complainOfTLS("cluster.tls", err)
		}
	}
	if !secret && !operator && !c.source.isUnusable("cluster") {
		c.checkUnprotected()
	}
}

// checkUnprotected finds an address that is not on loopback alone, for which
// a cluster needs a secret or certificates. One complaint is enough: the cure
// is the same for all.
func (c *Config) checkUnprotected() {
	const cure = "can be reached from other machines, so the cluster needs a secret: set cluster.secret_file on every node (make the file with: openssl rand -base64 32)"
	for _, a := range c.memberAddresses() {
		if exposed(a.address) {
			c.source.complain(a.path, "%s = %q of %s %s", a.key, a.address, a.owner, cure)
			return
		}
	}
	if exposed(c.Cluster.Listen) {
		c.source.complain("cluster.listen", "cluster.listen = %q %s", c.Cluster.Listen, cure)
	} else if !c.alone() && exposed(c.NATS.Routes) {
		c.source.complain("nats.routes", "nats.routes = %q %s", c.NATS.Routes, cure)
	}
}

// exposed reports whether an address is valid and not on loopback alone.
func exposed(address string) bool {
	_, _, why := splitAddress(address)
	return why == "" && !transport.Loopback(address)
}
