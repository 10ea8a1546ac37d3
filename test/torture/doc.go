// Torture runs clusters of real processes, does to them what happens to machines,
// and judges what their clients saw.
//
//	go run ./test/torture [-minutes N] [-nodes 3,5] [-targets NAMES] [-seed N] [-stores memory|disk] [-previous REVISION]
//	go run ./test/torture -months N [-seed N] [-stores memory|disk] [-previous REVISION | -from REVISION]
//
// Where the kernel allows it, a copy of this program runs in namespaces of its own,
// and every node in a network namespace on a disk of its own (see sandbox.go): then
// disks fill up, and networks split, slow down and lose. The disks are in memory or,
// with -stores disk and for root, ext4 in files (image.go). Otherwise the nodes are on
// loopback, without these faults; -probe tells why. Either way no process, mount or
// network device is left when the program ends, however it ends: the kernel takes them
// away. Its folder is left only where it gets no time to remove it, by SIGKILL say.
//
// A trial (run.go) is one cluster with clients on every node:
//
//	load.go       publishers that wait for answers, that do not, and that insist;
//	              producers of a work queue
//	consumers.go  ordered readers, a durable pull consumer, a push consumer with a
//	              queue group, the workers of the queue
//	singles.go    workers that pull single messages with a short ack wait, and have each ack confirmed
//	pipeline.go   three stages whose workers acknowledge in a publish, and are killed or too slow; for Holdfast
//	registry.go   reads and conditional writes of a key-value bucket
//	streaming.go  publishers and subscribers of NATS Streaming, for Holdfast without -previous
//	hub.go        a hub that copies a stream over a slow line that is often cut, for three such nodes
//	plan.go       which faults, when: a function of the seed
//	faults.go     how they are done, and undone
//	disaster.go   at the end, a majority loses its memory, and an operator goes on
//	blackout.go   then all nodes lose their stores twice, and return from their archives
//
// Until the end, faults keep within what an acknowledgement promises: a majority that loses or
// spoils its memory at the same time is not among them, and after a node has lost
// its memory, the next one does only when the first has got it back. So nothing
// acknowledged may be lost, and no cluster may begin anew. The checkers (check.go,
// check_registry.go) work on what was recorded, after the fact. Of a build whose
// leader acknowledges what only itself has stored, three of them complain within a
// minute.
//
// The checkers demand the following:
//
//   - No acknowledged message is lost, stored twice, reordered or left undelivered. Every stream is read from each
//     node's own store, and the hub's copy is read too.
//   - The pipeline has exactly one output for each input, without message IDs.
//   - A stream and a persistent subscriber have each MQTT reading with QoS 2 once and in order. The last reading is
//     retained, and each connection has one will.
//   - No message goes to a pull request that was sent after its ack was confirmed.
//   - Reads and conditional writes of keys are linearizable, according to porcupine.
//   - Every publisher gets responses again when the faults end.
//
// With -previous, a trial mixes two builds, and each restart changes a node's build.
//
// No fault of a trial changes the time of day. Packets that are repeated or change
// places would change nothing: all that nodes say goes over TCP.
//
// The same trial drives nats-server with JetStream. Its faults are the same; a
// cluster that does not come back by itself within half a minute is restarted there,
// and that is counted.
//
// # A year of a site
//
// With -months, the same machines, faults and clients make up a site as it is deployed,
// in place of the trials. It needs the namespaces, MinIO and amd64.
//
//	year.go          the course of a month, and which events a seed draws
//	site.go          `init --secure` for the site and its hub, and the machines' files and disks
//	cloud.go         the far side of the MQTT bridge, also in the trials
//	applications.go  the site's clients; device.go, gauge.go and screen.go are those of MQTT
//	events.go        what happens to the machines, and the circumstances in which it does
//	upgrade.go       the upgrade of a site and a hub that an older release has set up
//	clock.go         a build whose clocks can be moved
//	bucket.go        a proxy that makes the S3 server fail
//	operator.go      the remedies that the operator follows
//	audit.go         the checks against the clients' ledger
//
// The site has three nodes with archives, and a hub behind a slow line. The run needs namespaces, MinIO, amd64 and a
// TMPDIR on a disk.
//
// For each month, the seed draws one event and up to four circumstances. Then an operator, who knows nothing of the
// event, reads the status and follows its remedies. A run of fifteen months has every event.
// The run ends at the first broken promise:
//
//  1. Each acknowledged message is there once, also at the hub, or every member's status reports its loss. A blackout
//     explains only the messages that the archives did not have yet. A reading with QoS 1 may be there twice, unless a
//     refusal was the cause. An MQTT subscriber with QoS 2 gets each message and each will once, unless a blackout or
//     the gateway has lost the record of a delivery.
//  2. Nothing is stuck, and the remedies make the site and the hub Healthy again.
//  3. The site returns without an operator. Only on disks does it wait for `holdfast found`, after two stores are lost.
//  4. `restore --time` gives the ledger of a time that the status has shown at the start of the month.
//  5. While a member is Healthy, a copy of its archive restores into a store of the same size. That store has every
//     entry that the status has shown as archived.
//
// With -from, that release sets up the site, and three more months upgrade it, go back and finalize. With -previous,
// the whole site runs that revision. Use it to show that the test finds a known fault.
//
// The year fills only one archive's disk at a time, and needs loop devices for that. Its hub has one node. It does not
// use `holdfast deploy`.
package main
