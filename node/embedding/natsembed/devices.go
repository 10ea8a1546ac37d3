package natsembed

import (
	"github.com/nats-io/nats-server/v2/server"
	"slices"
	"strconv"

	"holdfast/internal/health"
	"holdfast/internal/host"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/mqttport"
)

// newDevicePort returns the port of the node's own MQTT broker. It does not listen yet.
func (ls *Links) newDevicePort(opts Options) *mqttport.Port {
	return mqttport.New(mqttport.Options{
		Service: opts.DeviceService, Inputs: opts.DeviceInputs, Serve: opts.ServeDevices, Wake: opts.WakeLoop,
		MachineName: machineName, Inspect: ls.inspectForDevices, LinksClusters: ls.LinksClusters, Version: opts.Version, Logger: opts.Logger,
		RateLimits: opts.RateLimits, UserOf: ls.senderName, ReturnMemory: host.ReturnMemory,
		Describe: func(account string) mqttport.Account {
			return mqttport.Account{Group: ls.ways.group(account), LinkCluster: leafCluster(ls.cluster, account)}
		},
	})
}

func (ls *Links) inspectForDevices(account string, inspect mqttport.Inspector) {
	for _, l := range ls.all() {
		if l.name == account {
			l.inspector.guardDevices(inspect)
		}
	}
}

// Router returns the attachment of an account's MQTT broker to NATS. The account has the state machine's name.
// It may be missing, and the server need not run yet.
func (ls *Links) Router(account string) device.Router {
	if account == machine.DefaultAccount {
		account = server.DEFAULT_GLOBAL_ACCOUNT
	}
	return ls.devices.Router(account)
}

// HeardTaken reports that the loop has taken the inputs of Options.DeviceInputs. NATS messages for devices are dropped
// while too many have arrived since the last call.
func (ls *Links) HeardTaken() { ls.devices.HeardTaken() }

// openDevicePort takes the MQTT port from a server that has not started. The caller calls takeOver once the server runs.
func (s *Server) openDevicePort() (takeOver func(*server.Server) error, err error) {
	port, in := s.links.devices, s.links.included
	if problem := in.foreignSessions(); problem != nil {
		s.links.logger.Error(problem.Text, "remedy", problem.Remedy)
		return mqttport.KeepClosed(s.links.options), nil
	}
	takeOver = func(*server.Server) error { return nil }
	if s.links.options.MQTT.Port != 0 {
		takeOver, err = port.Listen(s.links.options)
	}
	if err == nil && in.plainMQTT != "" {
		err = port.ListenPlain(in.plainMQTT)
	}
	if err == nil {
		err = port.SetFiles(in.mosquitto)
	}
	return takeOver, err
}

// FailingDevices returns the MQTT devices that have lately failed to get in at this node.
func (s *Server) FailingDevices() []mqttport.Failure { return s.links.devices.Failures() }

// DisplacedDevices returns the live MQTT devices that have lately lost their client IDs at this node.
func (s *Server) DisplacedDevices() []mqttport.Displacement { return s.links.devices.Displacements() }

// DeviceCongestion describes the large MQTT packets that wait for memory at this node.
func (s *Server) DeviceCongestion() mqttport.Congestion { return s.links.devices.Congestion() }

// RefusedLogins returns an account's latest failed logins at the listeners of a mosquitto.conf.
func (s *Server) RefusedLogins(account string) []mqttport.RefusedLogin {
	return s.links.devices.RefusedLogins(account)
}

// ClosedListeners returns a problem for each MQTT listener that is not open.
func (s *Server) ClosedListeners() (problems []health.Problem) {
	if problem := s.links.written.foreignSessions(); problem != nil {
		problems = append(problems, *problem)
	}
	for _, l := range s.links.devices.ClosedListeners() {
		problems = append(problems, health.Problem{Severity: health.Warning, Kind: health.MQTTListener, Text: l.Text, Remedy: l.Remedy})
	}
	return problems
}

// UserIDPorts returns the ports with use_username_as_clientid, by account.
func (s *Server) UserIDPorts() map[string][]string {
	files := s.links.devices.Files()
	if files == nil {
		return nil
	}
	var ports []string
	for _, l := range files.Listeners {
		if port := strconv.Itoa(l.Port); l.UserIsClientID && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return map[string][]string{files.Account: ports}
}

// StopDevices stops accepting MQTT connections. The connected devices stay until Shutdown.
func (s *Server) StopDevices() { s.links.devices.StopAccepting() }

// LinksClusters reports whether this node can be linked to other NATS clusters, in either direction.
func (ls *Links) LinksClusters() bool { return ls.written.linksClusters() }

func (in *included) linksClusters() bool {
	opts := in.options
	hasUplink := len(opts.LeafNode.Remotes)+len(in.remotes) > 0
	return hasUplink || opts.LeafNode.Port != 0 || opts.Gateway.Name != "" || in.siteTables != nil
}
