// Bench compares Holdfast with JetStream, in the version of nats-server that Holdfast embeds. Each system
// runs as a cluster of three nodes, and as a single node.
//
//	go run ./test/bench [-only NAMES] [-rounds N] [-seconds N] [-dir DIRECTORIES] [-fill N] [-against BINARIES]
//
// All nodes and the client run on this machine, over loopback. The systems take turns
// (A B C A B C …), each time from an empty store, and a figure is the median of its rounds. Each
// directory of -dir gets a table: by default the temporary directory, /dev/shm, which is a tmpfs, and
// /dev/shm+10ms. There every node has a disk of its own that takes 10 ms for a sync, and only the loads
// latency, list, fetch1, fetch10, confirm, sync64, spread, steady and get4k run.
//
// Streams, buckets and consumers have a replica on each node, and file storage. Holdfast's nodes have a
// cluster secret and so encrypt their traffic. The NATS servers do not.
//
// The client is the same code for all systems, and connects to the leader of its stream or
// consumer unless a load says otherwise. The asynchronous loads and the publisher of the load steady
// write the NATS protocol directly, because nats.go would take much of the processor. The other loads
// use nats.go, with one connection for each client.
//
// The system "limit" is one NATS server without JetStream and a responder that stores nothing.
// It shows the rates that the client and one server allow.
//
//	start      time from starting the processes until the first stream exists
//	idle       processor time and resident memory of a node without clients
//	memory     the same at ten messages of 100 B a second, with a consumer that acknowledges each
//	wear       bytes that a node writes for each of these messages, at one a second
//	latency    median time from a publish to its acknowledgement and its delivery, at ten a second
//	list       a reader lists the 30 keys of a bucket; also the bytes that a node writes for one listing
//	wear10     bytes that a node writes for a message and its ack, at ten a second
//	fetch1     one worker fetches a message of a backlog and acknowledges it; with delayed syncs, also their number
//	fetch10    the same with ten messages at a time and max_ack_pending 10, as `nats bench js fetch --batch 10`
//	confirm    fetch1 with an ack whose confirmation the worker waits for
//	async128   128 B, 2,000 publishes outstanding
//	async1k    1 KiB, 2,000 outstanding
//	async16k   16 KiB, 200 outstanding
//	disk       the limit only: three writers sync 512 KiB at a time, expressed in messages
//	consume    consuming messages of 128 B, with an acknowledgement for each
//	sync1      one synchronous publisher of 128 B
//	sync64     64 of them
//	spread     64 of them, spread over all nodes
//	groups     one publisher sends ten messages of 1 KB and waits for them; packing starts after two checkpoints
//	kvput      64 clients put values of 128 B under 10,000 keys
//	kvget      64 clients get them
//	queue      a work queue of 128 B messages, timed until the last one is acknowledged
//	keys       Holdfast only: 200,000 messages of 10,000 random keys, consumed without and with order per key, and
//	           beside a stuck key whose million messages lie between them
//	workers    16 workers that fetch one message at a time and need 10 ms for it: Holdfast with order per key,
//	           JetStream with max_ack_pending 1
//	steady     2,000 random messages of 1 KB a second into a stream that is full at its max_bytes of 64 MiB,
//	           with a consumer that acknowledges each
//	get4k      a reader gets an object of 4 KiB
//	get32m     the same with 32 MiB
//	replay     a reader replays 50,000 messages of 128 B, each time with a new ordered consumer
//	flood128k  a synchronous publisher beside a flood of 128 KiB messages, 1,000 outstanding
//	flood1k    the same beside a flood of 1 KiB messages whose publisher never waits
//	restart    Holdfast only: a follower with at least 500,000 messages of 1 KiB starts and votes again
//	join       the same after its store was wiped
//	failover   time from a SIGKILL of the leader until 8 synchronous publishers on the other nodes are all
//	           acknowledged again; each sends its message again after an error or 100 ms without a response
//
// The loads idle, memory, wear and wear10 take ten times as long as the others, run only in the first round,
// and give the mean of the three nodes.
//
// A reader is one client that repeats its read at each node in turn, for a third of the time each. It checks
// the number of keys, the object's bytes, or that the sequence numbers have no gap.
//
// The readers and the load steady get tables of their own.
//
// The load steady runs only in the first round. It fills its stream, warms up for ten times as long as the
// other loads take, and then measures for that time again, with the publisher and the consumer at each node in
// turn. The median, 99 % and 99.9 % are of all acknowledgements to the publisher. Each latency counts from the
// moment at which the message was due, even if it was sent later. With delayed syncs, 99 % is also given in
// syncs. The stream's messages are replaced in about 33 s, so only -seconds 4 or more gives a store that has
// settled. Background work after earlier loads also counts, so measure it without them:
//
//	go run ./test/bench -dir /tmp -seconds 4 -only holdfast,default,list,steady,get4k,get32m,replay
//
// A single node gets a table of its own for each directory. It runs wear10, fetch1, fetch10 and confirm. Without
// delayed syncs it also runs the loads below, which use nats.go as the commands of `nats bench` do, with their default
// sizes. The name "single" stands for these:
//
//	single-sync1    js pub sync
//	single-sync32   js pub sync --clients 32
//	single-async    js pub async, which waits after each 500 messages
//	single-consume  js consume
//	single-ordered  js ordered
//	single-kvput    kv put --clients 32, with a new key for each put
//	single-kvget    kv get
//
// It also stands for single-async16k and single-async128k, which are single-async with those sizes, and run on every disk.
//
// The section "history" shows how work grows with the stored data. It runs once for each size of -history,
// in the first directory, which needs five times that size. It has three clusters for each system:
//
//	readings   that size in messages of 1 KB, ten at a time: the disk space, an idle node, a replay, a start
//	           after SIGKILL without the page cache, and a follower that misses 30 % more, at most 300 MiB
//	log lines  a tenth of the size in JSON, with compression: the disk space and a replay
//	backups    a tenth of the size, a backup, 5 % more, and a second backup
//
// The section "archive" runs only if -only names it, with one node for each size of -history. It needs twice that
// size on the disk. It measures the archive's first base, a day of single messages of 1 KB, and the next base. It then
// restores that day from the archive, and the same state from a backup, both without the page cache. The day takes
// a quarter of an hour, unless -changes shortens it.
//
// The systems "keyed" and "archived" are Holdfast with an encrypted store, and with an archive beside its store. Name
// one of them first to see which share of Holdfast's figures it keeps: -only archived,holdfast. The system "recording" has
// one more stream, which records its senders. It shows what the other streams pay for that.
//
// Processor time per message is the sum over the three nodes. Bytes written are those that the
// kernel charges to the processes (write_bytes in /proc/PID/io), divided by the payload and by the
// number of nodes. The kernel counts none on tmpfs.
//
// Holdfast is built with the profile that `make dist` uses. To judge a change, build the program with
// and without it in the same way, and pass the two to -binary and -against.
//
// With -fill 10, each turn first runs the three asynchronous loads ten times as long as usual, and
// the bucket has ten times as many keys. The loads then work on a store that is ten times larger.
package main
