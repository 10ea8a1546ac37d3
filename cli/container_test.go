package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/sys/unix"

	"holdfast/internal/host/container"
	"holdfast/internal/host/mounts"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// inImage gives the test the image's configuration, and places of its own for the files of the other images.
func inImage(t *testing.T) {
	own, state, ofNATS, root := unit.ConfigFile, unit.StateDirectory, natsImageFiles, container.Root
	t.Cleanup(func() {
		unit.ConfigFile, unit.StateDirectory, natsImageFiles, container.Root = own, state, ofNATS, root
	})
	dir := t.TempDir()
	unit.ConfigFile = sure(filepath.Abs("../packaging/container.toml"))
	natsImageFiles = []string{filepath.Join(dir, "nats-server.conf")}
	container.Root, unit.StateDirectory = dir, filepath.Join(dir, "state")
	equal(t, "the error of mkdir", os.MkdirAll(filepath.Dir(container.MosquittoFile()), 0o700), nil)
	t.Setenv(container.Variable, "1")
	t.Setenv("TMPDIR", dir)
	t.Setenv("STATE_DIRECTORY", filepath.Join(dir, "state"))
}

func imageOverrides(args ...string) config.Overrides {
	return sure(sure(parseImageFlags(args)).overrides(io.Discard))
}

func TestTheImageTakesTheArgumentsAndFilesOfOtherImages(t *testing.T) {
	expect(t, "-js", exitUsage)
	inImage(t)
	ports := func(line string) string {
		cfg := sure(config.Load(unit.ConfigFile, imageOverrides(strings.Fields(line)...), node.Check))
		return strings.ReplaceAll(fmt.Sprint([]string{cfg.NATS.Listen, cfg.Monitor.Listen, cfg.MQTT.Listen}), "0.0.0.0:", "")
	}
	equal(t, "the defaults", ports("nats-server"), "[4222 8222 1883]")
	equal(t, "long flags", ports("--http_port 8000 --jetstream --debug --trace --port=4000 --user= --pass="), "[4000 8000 1883]")
	equal(t, "the absent file of the other image", ports("/nats-server -js --config "+natsImageFiles[0]), "[4222 8222 1883]")

	writeFile(t, natsImageFiles[0], "port: 4443\nhttp_port: 8222\nserver_name: a\nmqtt {port: 1883}\njetstream {store_dir: /data}\n")
	equal(t, "a mounted file", ports("nats-server"), "[4443 127.0.0.1:0 ]")
	equal(t, "flags and a file", ports("-p 5000 -m 9000 --auth t -config "+natsImageFiles[0]), "[5000 9000 ]")
	equal(t, "the store", imageOverrides("nats-server").Store, "/data/holdfast")

	writeFile(t, container.MosquittoFile(), "listener 1883\n")
	equal(t, "with Mosquitto's file", ports("-js"), "[4222 8222 ]")
	expect(t, "--routes x", exitFailed, "-routes", "runs one node")
	expect(t, "--pass x", exitFailed, "--pass needs --user")
	expect(t, "--version", 0)
}

func TestTheImageRunsTheFileOfMosquittosCommandOrFails(t *testing.T) {
	inImage(t)
	file := writeFile(t, filepath.Join(filepath.Dir(container.MosquittoFile()), "plant.conf"), "listener 1883\n")
	overrides := imageOverrides("/usr/sbin/mosquitto", "-v", "-c", file)
	equal(t, "the overrides", overrides, config.Overrides{Mosquitto: file, NoMQTTListen: true, LogLevel: "debug"})
	expect(t, "mosquitto", exitFailed, container.MosquittoFile(), "no such file")
	expect(t, "mosquitto -c "+file+".absent", exitFailed, "plant.conf.absent")
	expect(t, "mosquitto "+file, exitFailed, "takes only -c FILE")
	expect(t, "mosquitto -p 1884", exitFailed, "takes only -c FILE")

	unit.ConfigFile = writeFile(t, "holdfast.toml", "mqtt.include = 'other.conf'\n")
	expect(t, "mosquitto -c "+file, exitFailed, "sets mqtt.include")
}

func TestTheImageIsReadyWhenItSaysSoAndKeepsItsLoginInAReload(t *testing.T) {
	inImage(t)
	const password = `$x "y" \n #`
	file, log := writeFile(t, "nats.conf", "max_payload: 2048\n"), servers.NewLog(t, "n1")
	overrides := imageOverrides("-DV", "-js", "-a", "127.0.0.1", "-p", "-1", "-c", file, "--user", "7", "--pass", password)
	overrides.Monitor, overrides.MQTT = freeLocalPort, freeLocalPort
	cfg := sure(config.Load(unit.ConfigFile, overrides))
	logger := newLogger(log, cfg.Log)
	n := sure(node.Start(cfg, logger))
	t.Cleanup(n.Kill)
	equal(t, "the early lines", log.Count("Server is ready")+log.Count("Listening for client connections"), 0)
	announceReadiness(t.Context(), n, cfg, logger)
	equal(t, "the lines", log.Count("Server is ready")+log.Count("Listening for client connections on "+n.ClientAddr().String()), 2)

	writeFile(t, file, "max_payload: 4096\n")
	equal(t, "the reload", n.Reload(), nil)
	if _, err := nats.Connect(n.ClientURL(), nats.Timeout(servers.Timeout)); err == nil {
		t.Error("a client has connected without the login")
	}
	conn := sure(nats.Connect(n.ClientURL(), nats.UserInfo("7", password), nats.Timeout(servers.Timeout)))
	defer conn.Close()
	equal(t, "the limit of the file", conn.MaxPayload(), 4096)
}

func TestTheImageDoesNotAdmitAnybodyBesideAnUnusedFileOfMosquitto(t *testing.T) {
	inImage(t)
	file := writeFile(t, filepath.Join(filepath.Dir(container.MosquittoFile()), "plant.conf"), "listener 1883\n")
	var warnings strings.Builder
	check := func(args ...string) string {
		return fmt.Sprint(checkUnusedMosquittoFile(imageOverrides(args...), &warnings))
	}
	onlySystem := writeFile(t, "nats.conf", "accounts { SYS { users: [{user: a, password: b}] } }\nsystem_account: SYS")
	for _, args := range [][]string{{"nats-server"}, {"-js"}, {"-c", onlySystem}} {
		if got := check(args...); !strings.Contains(got, "anybody could connect; give the container the command `mosquitto -c "+file+"`") {
			t.Errorf("%q: %s", args, got)
		}
	}
	equal(t, "with the command", check("mosquitto", "-c", file)+warnings.String(), "<nil>")
	equal(t, "with a login", check("--user", "a", "--pass", "b"), "<nil>")
	equal(t, "its warning", strings.Contains(warnings.String(), file+" do not apply"), true)
}

func TestAllCommandsOfTheImageFindTheStoreAtMosquittosLocation(t *testing.T) {
	inImage(t)
	t.Setenv("STATE_DIRECTORY", "")
	location := filepath.Join(container.Root, "mounted")
	store := filepath.Join(location, "holdfast")
	equal(t, "the error of mkdir", os.MkdirAll(store+unit.RecordSuffix, 0o700), nil)
	writeFile(t, container.MosquittoFile(), "listener 1883\npersistence_file "+location+"/mosquitto.db\n")
	equal(t, "the store beside persistence_file", sure(config.Peek(unit.ConfigFile, "store")).Store, store)
	writeFile(t, container.MosquittoFile(), "listener 1883\npersistence_location "+location+"/\n")

	started := sure(config.Load(unit.ConfigFile, imageOverrides("nats-server")))
	file, overrides := started.Origin()
	for name, cfg := range map[string]*config.Config{
		"a start": started, "a reload": sure(started.Reread()), "a check": sure(config.Load(file, overrides)), "verify": sure(config.Peek(unit.ConfigFile, "store")),
	} {
		equal(t, "the store of "+name, cfg.Store, store)
		equal(t, "the record of "+name, cfg.RecordFile(), store+unit.RecordSuffix+"/record")
	}

	equal(t, "the error of mkdir", os.MkdirAll(unit.StateDirectory+unit.RecordSuffix, 0o700), nil)
	_, err := config.Load(unit.ConfigFile, imageOverrides("nats-server"))
	equal(t, "a start with two stores fails", strings.Contains(fmt.Sprint(err), "have a store"), true)
	expect(t, "verify -c "+unit.ConfigFile, exitFailed, "have a store")

	unit.ConfigFile = writeFile(t, "holdfast.toml", "store = '/named'\n")
	equal(t, "a configured store", sure(config.Peek(unit.ConfigFile, "store")).Store, "/named")
}

func TestTheStatusWarnsOfAStoreThatANewContainerWouldLose(t *testing.T) {
	for volume, warns := range map[string]bool{strings.Repeat("0f", 32): true, "named": false} {
		t.Run(volume, func(t *testing.T) {
			inImage(t)
			t.Setenv("STATE_DIRECTORY", "")
			container.Root = sure(os.MkdirTemp("/var/tmp", "holdfast-")) // a RAM disk would not count as a mount
			t.Cleanup(func() { os.RemoveAll(container.Root) })
			lib, location := filepath.Join(container.Root, volume, "_data"), filepath.Join(container.Root, "mosquitto/data")
			unit.StateDirectory = filepath.Join(lib, "holdfast")
			mountOntoThemselves(t, lib, location)
			equal(t, "the error of the remount", unix.Mount("", location, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""), nil)
			unit.ConfigFile = writeFile(t, "holdfast.toml", fmt.Sprintf("nats.listen = %q\nmonitor.listen = %q\n", servers.Address(t), servers.Address(t)))
			n := inprocess.StartFile(t, unit.ConfigFile)
			expect(t, "health --wait 1m -c "+unit.ConfigFile, 0, "ok")
			problems := fmt.Sprint(n.Status().Problems)
			equal(t, "a warning among "+problems, strings.Contains(problems, "a new container will lose all data"), warns)
		})
	}
}

// mountOntoThemselves makes directories, which are mounts only for the test's thread. The other threads see the same files.
func mountOntoThemselves(t *testing.T, dirs ...string) {
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil || mounts.IsInMemory(dirs[0]) {
		t.Skip("this account cannot mount a directory of a disk:", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		equal(t, "the error of mkdir", os.MkdirAll(dir, 0o700), nil)
		equal(t, "the error of mount", unix.Mount(dir, dir, "", unix.MS_BIND, ""), nil)
		t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }) // it also ends with the thread
	}
}
