package systemd

import (
	"flag"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
)

var (
	connect  = flag.String("connect", "", "run no test, but connect to this node as step 6 of docs/operate/install.md does")
	password = flag.String("password", "", "the password for -connect")
)

// TestMain lets the machines use this binary as their NATS client.
func TestMain(m *testing.M) {
	flag.Parse()
	if *connect == "" {
		m.Run()
		return
	}
	connection, err := nats.Connect("tls://"+*connect, nats.RootCAs("nats.pem"), nats.UserInfo("app", *password))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer connection.Close()
	fmt.Println("connected")
}
