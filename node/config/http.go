package config

import (
	"net"
	"os"
	"slices"
)

// HTTP configures the listener for the console and the HTTP API.
type HTTP struct {
	Listen string `toml:"listen" kind:"address"` // host:port; port 0: a free one; empty: no listener
	// Hosts are further names under which the listener may be reached; see Config.HTTPHosts.
	Hosts []string `toml:"hosts"`
	// BareETags makes the ETag of a key its revision alone. Such a tag also matches in a recreated bucket.
	BareETags bool `toml:"bare_etags"`
}

// HTTPHosts returns the names that a request to http.listen may have in its Host header: http.hosts, and the names
// that the configuration and the system give this machine. IP addresses and the names in the clients' certificate are
// allowed too.
func (c *Config) HTTPHosts() []string {
	own, _ := os.Hostname()
	hosts := append([]string{"localhost", own}, c.HTTP.Hosts...)
	for _, address := range []string{c.HTTP.Listen, c.ClientAddress()} {
		host, _, _ := net.SplitHostPort(address)
		hosts = append(hosts, host)
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return host == "" })
}

func (c *Config) checkHTTP() {
	for i, host := range c.HTTP.Hosts {
		if !isHostName(host) {
			c.source.complain(element("http.hosts", i), "http.hosts: %q must be a host name without a port, such as \"console.example.org\"; IP addresses need no entry", host)
		}
	}
	_, _, why := splitAddress(c.HTTP.Listen)
	switch {
	case c.HTTP.Listen == "" && len(c.HTTP.Hosts) > 0:
		c.source.note("http.hosts", "http.hosts has no effect without http.listen")
	case c.HTTP.Listen == "":
	case why != "":
		c.checkListen("http.listen", c.HTTP.Listen)
	default:
		c.CheckPort("http.listen", "http.listen", c.HTTP.Listen)
	}
}
