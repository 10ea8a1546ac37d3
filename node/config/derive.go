package config

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

// derivation adds to the definitions of a file those that follow from [[site]] and [hub]. The cluster applies them
// like any other, so it knows nothing of sites.
type derivation struct {
	source    *source
	streams   []*derivedStream
	consumers []definition.Written
	outgoing  []outgoingCopy
}

// outgoingCopy is a copy of one of this cluster's streams, with the key of its entry.
type outgoingCopy struct {
	sitelink.Copy
	account, key string
}

// derivedStream is a stream of the file, or a new one. Its configuration is nil until it is edited.
type derivedStream struct {
	definition.Written
	edited *server.StreamConfig
	warned bool // that a site can fill it
}

func (s *derivedStream) config() *server.StreamConfig {
	if s.edited == nil {
		s.edited = &server.StreamConfig{}
		_ = json.Unmarshal([]byte(s.Config), s.edited) // the text was made of such a value
	}
	return s.edited
}

func (s *derivedStream) setMetadata(key, value string) {
	config := s.config()
	if config.Metadata == nil {
		config.Metadata = map[string]string{}
	}
	config.Metadata[key] = value
}

// derive checks the tables of sites and of the hub, and adds what follows from the valid ones.
func (c *Config) derive() {
	if !c.IsHub() && c.Hub == nil {
		return
	}
	d := derivation{source: &c.source}
	for _, written := range c.definitions {
		if written.Consumer == "" {
			d.streams = append(d.streams, &derivedStream{Written: written})
		} else {
			d.consumers = append(d.consumers, written)
		}
	}
	if c.Hub != nil && c.source.checkHub(c.Hub) {
		c.reportToHub()
		d.joinHub(c.Hub)
	}
	for _, i := range c.checkSites() {
		d.addSite(&c.Sites[i], element("site", i))
	}
	if c.SitePort != nil && len(c.Sites) == 0 {
		d.emptyFleet()
	}
	c.definitions = d.result()
	for _, out := range d.outgoing { // only now are all sources of a stream known
		for _, err := range c.unmatchedFilters(out.account, out.Copy) {
			c.source.warn(out.key+".filter", "%v", err)
		}
	}
}

// find returns a stream, or nil. An empty account is valid only if there is one account, so it matches any.
func (d *derivation) find(account, name string) *derivedStream {
	for _, s := range d.streams {
		if s.Stream == name && sameAccount(s.Account, account) {
			return s
		}
	}
	return nil
}

// findOrAdd returns the declared stream with the name of a configuration, or else adds that configuration.
func (d *derivation) findOrAdd(account, path string, config *server.StreamConfig) *derivedStream {
	s := d.find(account, config.Name)
	if s == nil {
		s = &derivedStream{edited: config}
		s.Path, s.Account, s.Stream = path, account, config.Name
		d.streams = append(d.streams, s)
	}
	return s
}

func (d *derivation) addConsumer(account, path string, c sitelink.Copy) {
	config := c.Consumer()
	written := definition.Written{Path: path}
	written.ObjectName = machine.ObjectName{Account: account, Stream: c.Stream, Consumer: config.Name}
	written.Config, _ = definition.ConfigOf(config) // its policies are valid
	if origin := d.find(account, c.Stream); origin != nil {
		written.AllowShrink = origin.AllowShrink // the consumer has no table of its own
	}
	d.consumers = append(d.consumers, written)
	d.outgoing = append(d.outgoing, outgoingCopy{Copy: c, account: account, key: path})
}

// declared returns a stream of the file, or nil after a complaint. A derived definition would replace the
// configuration of a stream that a client has created.
func (d *derivation) declared(site *Site, key, name string) *derivedStream {
	s := d.find(site.Account, name)
	if s == nil {
		table, short := definition.TableOf(name)
		d.source.complain(key, "site %s needs the %s, which the hub does not declare; add [[%s]] with name = %q, or take its table from `holdfast definitions` if it exists",
			site.Name, definition.Title(machine.ObjectName{Account: site.Account, Stream: name}), table, short)
	}
	return s
}

func (d *derivation) addSite(site *Site, path string) {
	for i, c := range site.Copies() {
		if c.Direction == sitelink.ToHub {
			d.collect(site, element(path+".collect", i), c, site.Collect[i].Into)
			continue
		}
		key := element(path+".receives", i-len(site.Collect))
		if d.declared(site, key, c.Stream) != nil {
			d.addConsumer(site.Account, key, c)
		}
	}
	reports := d.findOrAdd(site.Account, path, sitelink.ReportStream(sitereport.DefaultPrefix))
	reports.setMetadata(sitelink.InvitedKey, strings.TrimSpace(reports.config().Metadata[sitelink.InvitedKey]+" "+site.Name))
	limited := strings.Fields(reports.config().Metadata[sitelink.LimitedKey])
	for _, c := range site.Collect {
		if site.MaxBytesPerDay > 0 && !slices.Contains(limited, c.Into) {
			limited = append(limited, c.Into)
			reports.setMetadata(sitelink.LimitedKey, strings.Join(limited, " "))
		}
	}
}

// emptyFleet takes the last site off the list of a hub. Without a site, only the streams tell the account.
func (d *derivation) emptyFleet() {
	other := func(s *derivedStream) bool { return s.Account != d.streams[0].Account }
	if len(d.streams) > 0 && !slices.ContainsFunc(d.streams, other) {
		d.findOrAdd(d.streams[0].Account, "site_port", sitelink.ReportStream(sitereport.DefaultPrefix))
	}
}

func (d *derivation) collect(site *Site, key string, c sitelink.Copy, into string) {
	s := d.declared(site, key+".into", into)
	if s == nil {
		return
	}
	config, source := s.config(), c.Source(site.Name)
	sameOrigin := func(other *server.StreamSource) bool {
		return other.Name == source.Name && other.External != nil && other.External.ApiPrefix == source.External.ApiPrefix
	}
	if slices.ContainsFunc(config.Sources, sameOrigin) {
		d.source.complain(key, "the stream %q has %s of site %s in its sources already; remove it there", into, c.Stream, site.Name)
		return
	}
	bounded := config.MaxBytes > 0 || config.MaxMsgs > 0 || (config.MaxAge > 0 && site.MaxBytesPerDay > 0)
	if !bounded && !s.warned {
		s.warned = true
		d.source.warn(key+".into", "the stream %q has no limit on its size, so site %s can fill the hub; give the stream max_bytes, or give it max_age and each of its sites max_bytes_per_day", into, site.Name)
	}
	config.Sources = append(config.Sources, source)
	if site.MaxBytesPerDay > 0 {
		s.setMetadata(sitelink.LimitKey(site.Name), strconv.FormatInt(site.MaxBytesPerDay, 10))
	}
	if len(c.Filter) > 0 {
		s.setMetadata(c.FilterKey(), strings.Join(c.Filter, " "))
	}
}

func (d *derivation) joinHub(h *Hub) {
	for i, sent := range h.Sends {
		key := element("hub.sends", i)
		if d.find(h.Account, sent.Stream) == nil {
			d.source.note(key, "the hub collects the stream %q, which this site does not declare; nothing is sent until it exists", sent.Stream)
		}
		d.addConsumer(h.Account, key, sitelink.Copy{Direction: sitelink.ToHub, Site: h.Site, Stream: sent.Stream, Filter: sent.Filter})
	}
	for i, m := range h.Mirrors {
		s := d.findOrAdd(h.Account, element("hub.mirrors", i), m.stream())
		config := s.config()
		if sitelink.IsBucket(m.Stream) {
			config.Subjects = nil // their tables imply them
		}
		if len(config.Subjects) > 0 || len(config.Sources) > 0 || config.Mirror != nil {
			d.source.complain(s.Path, "the stream %q mirrors the hub's; remove its subjects, sources and mirror, and keep only its limits", m.Stream)
			continue
		}
		config.Mirror = sitelink.Copy{Direction: sitelink.ToSite, Site: h.Site, Stream: m.Stream}.Source(h.Domain)
		if m.FollowDeletes {
			s.setMetadata(machine.FollowDeletesKey, "true")
		}
	}
}

// stream returns the configuration without its mirror.
func (m *Mirror) stream() *server.StreamConfig {
	config := &server.StreamConfig{Name: m.Stream, MaxMsgsPer: m.MaxMsgsPerSubject}
	switch table, name := definition.TableOf(m.Stream); table {
	case "bucket":
		config = (&definition.Bucket{Name: name, History: m.MaxMsgsPerSubject, TTL: m.MaxAge}).Stream()
	case "object_store":
		config = (&definition.ObjectStore{Name: name}).Stream()
	}
	config.MaxAge, config.MaxBytes, config.MaxMsgs, config.AllowMsgTTL = m.MaxAge, m.MaxBytes, m.MaxMsgs, m.AllowMsgTTL
	return config
}

// result returns all definitions, the streams first.
func (d *derivation) result() (all []definition.Written) {
	for _, s := range d.streams {
		if s.edited != nil {
			s.Config, _ = definition.ConfigOf(s.edited) // its policies were encoded before
			if _, refusal := machine.NormalizeStream(s.edited, machine.Limits{}, false); refusal != nil {
				d.source.complain(s.Path, "%s cannot serve the link between hub and site: %s; change its table, or use another stream", definition.Title(s.ObjectName), refusal.Description)
				continue
			}
		}
		all = append(all, s.Written)
	}
	all = append(all, d.consumers...)
	if len(all) > definition.MaxCount {
		d.source.complain(all[definition.MaxCount].Path, "a file may have at most %d definitions, and each entry of receives is one; remove some", definition.MaxCount)
		return nil
	}
	return all
}
