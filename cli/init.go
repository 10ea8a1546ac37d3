package cli

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
)

func initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init NAME=ADDRESS...",
		Short: "Write a configuration for each member of a cluster, and a secret",
		Long: `Write a directory for each member, with its holdfast.toml. The command overwrites
nothing.

A site that other machines can reach is secure: its clients need TLS and a password.
The members, users and streams stand once, in site.toml. The command also writes an
authority, a certificate for each member, and a context of the nats command for each
of the users app, admin and sys. The directories authority and clients stay on this
machine. Each member serves the console on port 8443.

With --open or --secret, or on loopback, clients need no password, unless you add
--secure. Each member's directory then has the shared cluster.secret, and a nats.conf
for users and TLS. Copy the files to /etc/holdfast on that member's new machine.

With --mqtt, each member also serves MQTT over TLS on port 8883.
With --hub, the cluster also joins the hub that wrote the file, and gets the
site's name unless --cluster gives another. With both, MQTT clients get the
messages of the streams that the site receives.

--ram-disk keeps each store in RAM, with an archive in /var/lib/holdfast-archive
unless --archive names another directory. An archive in a bucket is encrypted for
--recipient, or for a new key in authority/backup.key, and so are the backups.

ADDRESS is the IP address or host name at which the other members reach the
member. It uses the ports 7422 (mesh), 6222 (routes), 4222 (clients) and 8222
(monitor). Further members at the same address use the next higher ports.
HOST:PORT sets the mesh port, and moves the other three by the same amount. The
command prints each member's ports, and refuses to move one below 1024.

If all addresses are loopback addresses, each store is in its member's
directory, so that you can try the cluster on one machine.`,
		Example: `  holdfast init --cluster edge-1 n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  holdfast init --mqtt n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  holdfast init --hub north.toml n1=10.1.0.1
  holdfast init --ram-disk 1GB --archive s3://backups/edge-1 --s3-keys keys.txt n1=10.0.0.1
  holdfast init --open --avoid-leading n3 n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3
  holdfast init --dir trial n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cluster := cmd.Flags().String("cluster", config.DefaultCluster, "the cluster's `NAME`")
	dir := cmd.Flags().String("dir", ".", "write the members' directories into `DIR`")
	secretFile := cmd.Flags().String("secret", "", "use the secret in `FILE` instead of a new one, to add members to a cluster")
	avoiding := cmd.Flags().StringSlice("avoid-leading", nil, "comma-separated `NAMES` of the members that lead only while no other can")
	secure := cmd.Flags().Bool("secure", false, "write site.toml, certificates and users also on loopback, or with --secret")
	open := cmd.Flags().Bool("open", false, "write no users and no certificates, so that anybody on the network can connect")
	hub := cmd.Flags().String("hub", "", "join a hub with the `FILE` that holdfast invite has written; only for a secure site")
	mqtt := cmd.Flags().Bool("mqtt", false, "serve MQTT devices over TLS; only for a secure site")
	rsa := cmd.Flags().Bool("rsa", false, "make certificates with RSA keys, for firmware without ECDSA; only for a secure site")
	storage := storageFlags(cmd)
	tunnel := cmd.Flags().Bool("tunnel", false, "let the hub's administrators reach the members' ssh ports; it needs --hub")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *open && *secure {
			return usagef("--open and --secure exclude each other; give one of them")
		}
		layout, err := site.NewLayout(*cluster, *secure, *open || *secretFile != "", args)
		if err == nil {
			err = layout.MarkAvoiding(*avoiding)
		}
		if err == nil {
			err = layout.SetStorage(*storage)
		}
		if err != nil {
			return usageError{err}
		}
		if *tunnel && *hub == "" {
			return usagef("--tunnel needs --hub, because the tunnel leads through the uplink")
		}
		if *mqtt && !layout.Secure {
			return usagef("--mqtt needs --secure, which writes the certificates; for MQTT without TLS, set listen in the table [mqtt] of each member")
		}
		if *rsa && !layout.Secure {
			return usagef("--rsa needs --secure, which writes the certificates")
		}
		layout.MQTT = *mqtt
		layout.Keys = chosenKeys(cmd)
		layout.Tunnel, layout.SecretFile = *tunnel, *secretFile
		if *hub != "" {
			if !layout.Secure {
				return usagef("--hub needs --secure, because the site's clients can reach the hub")
			}
			name, err := layout.Join(*hub)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("cluster") {
				layout.Cluster = name
			}
		}
		secret := []byte(rand.Text() + rand.Text())
		if *secretFile != "" {
			existing := config.Config{Cluster: config.Cluster{SecretFile: *secretFile}}
			if secret, err = existing.Secret(); err != nil {
				return err
			}
		}
		if err := site.Create(cmp.Or(*dir, "."), layout, append(secret, '\n'), time.Now()); err != nil {
			return err
		}
		printNextSteps(cmd.OutOrStdout(), *dir, layout)
		return nil
	}
	return cmd
}

func storageFlags(cmd *cobra.Command) *site.Storage {
	var s site.Storage
	flags := cmd.Flags()
	flags.StringVar(&s.RAMDisk, "ram-disk", "", "keep each store on a RAM disk of this `SIZE`, such as 512MB")
	flags.StringArrayVar(&s.Archives, "archive", nil, "keep a continuous archive at this s3:// `URL`, or in this directory of each member; repeat it for both")
	flags.StringVar(&s.Bucket.KeysFile, "s3-keys", "", "the `FILE` with the bucket's aws_access_key_id and aws_secret_access_key")
	flags.StringVar(&s.Bucket.Endpoint, "s3-endpoint", "", "the `URL` of the bucket's server (default: Amazon S3)")
	flags.StringVar(&s.Bucket.Region, "s3-region", "", "the `NAME` of the bucket's region")
	flags.StringVar(&s.Bucket.CAFile, "s3-ca", "", "the `FILE` with the authority of that server's certificate")
	flags.BoolVar(&s.Bucket.PathStyle, "s3-path-style", false, "put the bucket into the path of each request, and not into the host name")
	flags.StringArrayVar(&s.Bucket.Recipients, "recipient", nil, "encrypt the bucket's archive and the backups for this public `KEY` of age; repeat it for more")
	return &s
}

func printNextSteps(out io.Writer, dir string, l *site.Layout) {
	for _, m := range l.Members {
		fmt.Fprintf(out, "wrote %s: clients %s, mesh %s, routes %s, monitor %s\n", filepath.Join(dir, m.Name), m.Clients(), m.Mesh(), m.Routes(), m.Monitor())
		if doubt := m.Doubt(); doubt != "" {
			fmt.Fprintf(out, "warning: member %s: %s\n", m.Name, doubt)
		}
	}
	if len(l.Members) == 2 {
		fmt.Fprintln(out, "note: two members stop serving when either one fails; three survive one failure")
	}
	for _, note := range l.DeviceNotes() {
		fmt.Fprintln(out, "note:", note)
	}
	if l.HasIdentity() {
		fmt.Fprintf(out, "wrote %s: the only key to the archive and the backups; keep a copy away from the site\n", filepath.Join(dir, site.IdentityFile))
	}
	if l.HasRAMDisk() {
		fmt.Fprintf(out, "note: the stores are in RAM, and the site survives a blackout only if %s is on a disk\n", l.ArchiveDir(l.Members[0]))
	}
	if l.Secure {
		fmt.Fprintf(out, "wrote %s: the members, users and streams; edit this file\n", filepath.Join(dir, site.SharedFile))
		fmt.Fprintf(out, "wrote %s and %s: the authority's key and the passwords; keep them safe\n",
			filepath.Join(dir, site.AuthorityDir), filepath.Join(dir, site.ClientsDir))
		if l.MQTT {
			defer printMQTTSteps(out, dir, l)
		}
		if first := l.Members[0]; first.Console() != "" {
			defer fmt.Fprintf(out, "The console is at %s; log in as admin, with the password in %s.\n",
				first.ConsoleURL(), filepath.Join(dir, site.ClientsDir, "admin.password"))
		}
		defer fmt.Fprintf(out, "\nThen try it:\n  nats --context %s account info\n", shell.Path((&site.Site{Dir: dir}).ContextFile("admin")))
	}
	if l.Local {
		fmt.Fprintln(out, "\nStart each member:")
		for _, m := range l.Members {
			fmt.Fprintf(out, "  holdfast run -c %s\n", shell.Path(filepath.Join(dir, m.Name, site.ConfigFile)))
		}
		return
	}
	if !l.Secure {
		fmt.Fprint(out, "\nClients need no password until you add a user to each "+site.NATSFile+".")
	}
	if l.Secure || l.ArchiveDir(l.Members[0]) != "" { // only deploy sets up that directory and a RAM disk
		fmt.Fprintf(out, "\nInstall and start the members over ssh:\n  holdfast deploy%s\n", dirFlag(dir))
		return
	}
	fmt.Fprintln(out, "\nInstall Holdfast on each machine, and copy its files. These commands skip a machine whose node has run, because they\n"+
		"would replace its users and streams. For such a node, see \"Grow one node to three\" in docs/operate/by-hand.md.")
	for _, m := range l.Members {
		own := filepath.Join(dir, m.Name)
		if filepath.IsLocal(own) && strings.Contains(own, ":") {
			own = "./" + own // scp would take it for a host
		}
		// Every store has the file "current".
		unused := fmt.Sprintf("ssh %s test ! -e %s/current", shell.Quote("root@"+strings.Trim(m.BracketedHost(), "[]")), unit.StateDirectory)
		fmt.Fprintf(out, "  %s && scp %s/* %s\n", unused, shell.Path(own), shell.Quote("root@"+m.BracketedHost()+":"+unit.ConfigDirectory()+"/"))
	}
	fmt.Fprintln(out, "Then run on each machine:\n  systemctl enable --now holdfast")
}

func printMQTTSteps(out io.Writer, dir string, l *site.Layout) {
	var addresses []string
	for _, m := range l.Members {
		addresses = append(addresses, m.MQTTAddress())
	}
	fmt.Fprintf(out, "\nMQTT devices connect with TLS to %s.", strings.Join(addresses, " or "))
	if !l.Local {
		fmt.Fprint(out, " Open that port in the firewall.")
	}
	fmt.Fprintf(out, "\nAdd a user for a device, and publish:\n  holdfast user add device --publish 'sensors.>' --subscribe 'sensors.>'%s\n", dirFlag(dir))
	if l.Local {
		for _, m := range l.Members {
			fmt.Fprintf(out, "  holdfast reload -c %s\n", shell.Path(filepath.Join(dir, m.Name, site.ConfigFile)))
		}
	} else {
		fmt.Fprintf(out, "  holdfast deploy%s\n", dirFlag(dir))
	}
	host, port, _ := net.SplitHostPort(addresses[0])
	fmt.Fprintf(out, "  mosquitto_pub -h %s -p %s --cafile %s -u device -P \"$(cat %s)\" -q 1 -t sensors/door -m open\n", host, port,
		shell.Path(filepath.Join(dir, site.AuthorityFile)), shell.Path(filepath.Join(dir, site.ClientsDir, "device.password")))
}

// dirFlag returns what a suggested command needs to find a site's directory.
func dirFlag(dir string) string {
	if filepath.Clean(dir) == "." {
		return ""
	}
	return " --dir " + shell.Path(dir)
}
