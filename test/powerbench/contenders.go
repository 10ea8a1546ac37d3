package main

import (
	"context"
	"fmt"
	"os"

	"holdfast/test/servers"
)

// contender is a server with its settings, and the protocol of its clients.
type contender struct {
	title, program string
	configure      configurer
	dial           func(ctx context.Context, address, name string) (client, error)
}

// configurer writes the files of a server. It returns the arguments of its program, and the address for its clients.
type configurer func(*servers.Cluster, *servers.Member) (arguments []string, address string, err error)

func contenders(programs map[string]string, mosquitto string) (all []contender) {
	for _, target := range servers.Targets {
		all = append(all, contender{title: target.Title, program: programs[target.Source], configure: forNATS(target), dial: dialNATS})
	}
	const savesEachChange = "autosave_on_changes true\nautosave_interval 1\n"
	return append(all,
		contender{title: "Holdfast, MQTT", program: all[0].program, configure: holdfastForMQTT, dial: dialMQTT},
		contender{title: "Mosquitto, saving after each change", program: mosquitto, configure: mosquittoWith(savesEachChange), dial: dialMQTT},
		contender{title: "Mosquitto, `persistence true`", program: mosquitto, configure: mosquittoWith(""), dial: dialMQTT},
	)
}

func forNATS(target *servers.Target) configurer {
	return func(c *servers.Cluster, m *servers.Member) ([]string, string, error) {
		arguments, err := target.Configure(c, m)
		return arguments, m.URL(), err
	}
}

func holdfastForMQTT(c *servers.Cluster, m *servers.Member) ([]string, string, error) {
	address, err := servers.FreeAddress()
	if err != nil {
		return nil, "", err
	}
	m.Include = fmt.Sprintf("mqtt { listen: %q }", address)
	arguments, err := c.Configure(m)
	return arguments, address, err
}

func mosquittoWith(settings string) configurer {
	const common = "user root\nlistener %d %s\nallow_anonymous true\nset_tcp_nodelay true\nmax_queued_messages 100000\n" +
		"persistence true\npersistence_location %s/\n"
	return func(_ *servers.Cluster, m *servers.Member) ([]string, string, error) {
		file, text := m.Path("mosquitto.conf"), fmt.Sprintf(common, m.Port, m.Host, m.Store)+settings
		return []string{"-c", file}, m.Address(servers.ClientPort), os.WriteFile(file, []byte(text), 0o600)
	}
}
