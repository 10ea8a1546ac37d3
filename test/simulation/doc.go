// Package simulation runs whole clusters in one process, under one seeded
// scheduler and in virtual time. What runs is the real code, from the boundary
// where a client's message reaches the front door inward: package member with
// its doors, state machine, replica and both cores, over real stores of package
// wal in a folder in memory. Simulated are the clocks, the network, the disks,
// the processes, the NATS servers and the clients.
//
// # A run
//
// A run is a function of its seed: the seed draws the plan (1, 3 or 5 members,
// how bad the network and the disks are, what the clients do), every delay and
// every fault. Two runs of a seed have the same trace, which a test compares by
// its hash. A run has two phases:
//
//   - faults, for 10 to 40 virtual seconds, while clients work;
//   - quiet: the faults end, and within 3,000 ticks everything has to be live:
//     one lineage, every member a voter, every client done, every consumer at the
//     end of its stream. In half of the runs the load goes on until all members
//     are voters.
//
// # Workload
//
// Streams that keep everything (with a mirror and a stream that sources it), that
// are deleted and created again under the same name, that are limited by number,
// by number for each subject or by age and discard old or new messages, work
// queues, streams that keep messages while there is interest, and streams that get
// atomic and fast-ingest batches beside single messages; beside them, in half of the
// runs each, counters, and schedules that fire once or again and again. They are updated,
// purged, and messages deleted. In some, messages have times to live of their own, and
// leave markers. In some, messages replace those before them, of their subject or all, which
// takes many entries where an entry may do little. In half of the runs the account has room for only a few streams more,
// and a client creates and deletes those. Publishers use message IDs, expected sequences,
// several messages in flight, and publish again what they do not know to be
// stored. At each host one more sends without IDs and never repeats a message. Consumers pull or are pushed to, acknowledge each or all or none, late,
// negatively, or with a confirmation; they are changed, paused, reset, and deleted and
// created again. Some have several clients in a priority group, of which one is pinned, rests
// too long, or is unpinned, or of which some want to be served only while messages pile
// up. Readers ask for infos and messages, of the leader and of any member; some
// publishers and readers stay at one host, also when that is cut off. In a quarter of the
// runs a client has the leader step down now and then.
//
// # Faults
//
// Processes are killed, one or all, at random and in ambushes (when a publish
// was just acknowledged, a vote granted, a copy is on its way; see ambush.go),
// stopped in order, held up as by SIGSTOP, starved, and killed in the middle of
// what they do to their store folder. The power fails: of everything that was not
// synced any part is there afterwards, names in the folder (medium.go) as well as
// sectors of a transaction (torn.go). Disks are slow, full, fail, change the bytes of
// messages while the store is in use or not, are cut short, lose the pointer, are
// wiped, not mounted and mounted again later, and give an older state of everything
// back (rollback.go). The network delays, breaks links, blocks one or both
// directions, strands a leader, which may just be about to stop, with its clients;
// a link keeps order and loses nothing until it breaks, like the TCP of package
// mesh/transport, and in some runs frames come twice or after their link has broken.
// Wall clocks are wrong by up to 11 hours and jump, monotonic clocks drift, and
// ticks come at another pace.
//
// A third of the runs begin with the old release. An operator upgrades, goes back and finalizes,
// and the finalization races with power cuts and with going back (upgrade.go).
//
// Three of four runs keep promise 1 meaningful: no more memories are lost at once
// than a majority can do without, and nothing acknowledged may be lost. The
// others are disasters: any memories may be lost, and a founding may leave
// behind only what no other store holds, and has to say so.
//
// # Operators
//
// Other runs are about operators (operated_test.go). They edit member lists, found without members,
// restore backups, rename stores and bring back old ones, in any order with crashes, wipes and
// partitions. Several lineages may then serve, so these runs have checks of their own
// (operated_checks_test.go). In identity_test.go, a hub sources a stream across restores and foundings.
// In sites_test.go the hub is a cluster too, and either end loses its stores (sites_checks_test.go).
// In blackout_test.go all members lose their stores at once, and return from their archives (archive.go).
//
// # Rot
//
// Further runs corrupt old payloads on all members at once (rot_test.go). Their client compares every
// byte that it gets, and may miss only a message that no store had and that the alarm names.
//
// # More runs
//
// These flags of the tests add runs of one kind:
//
//	-operated N    operators act in any order
//	-rot N         payloads rot on all members
//	-blackouts N   a site returns from its archives
//	-sites N       a hub and its site lose their stores
//	-boots N       members boot with old dates
//	-responses N   faults aim at the responses to publishes
//
// For MQTT devices, use -run ChosenSeeds -device-seeds FIRST-LAST. Those runs lose no majority.
//
// # Checks
//
// What happened is what the log says (history.go): each entry when the first
// member applies it. Each property has a file of its own. Behind most of them stands, in
// brackets, a fault that was once put into the source and seen by this check, in a run or
// in the test that is named. Besides, mutations of what goes in and out of the members
// show with every test that checkers can fail (mutation_test.go). Any panic of the
// product's code fails a run as well.
//
//   - check_acknowledged.go: what was acknowledged, in time or too late, is what the
//     log has, and at the end it is on every member; a founding loses only what nobody
//     holds [not the best survivor founds: founding_test.go];
//   - check_entries.go: at one index all members apply the same entry [a batch is
//     committed with a store too few];
//   - check_state.go: at the same index all members have the same state [the state
//     depends on the clock of a member];
//   - check_leaders.go: one leader in a term [a vote is not written];
//   - check_lead.go: in three of five runs some members avoid leading, or all. Once the faults have
//     ended, another member leads and the lead stays;
//   - check_memory.go: what a disk remembers of terms, votes, promises and entries
//     never goes back, and is all there after a crash [names in the store folder, a
//     copy, or the pointer to it are not synced: power_test.go];
//   - check_told.go: what a member tells another of its term, vote, promise and entries
//     is on its disk before [a promise or a vote is not written];
//   - check_linear.go: changes and reads of a stream are linearizable, deletion and
//     creation included [a leader serves reads without proof that it leads; any member
//     serves them from what it has applied];
//   - check_sequences.go: no sequence is used twice [a door answers with what another
//     leader's entry did: handover_test.go];
//   - check_expected.go: expected sequences hold, and a message is stored once under
//     its ID [expected sequences, or duplicates, are forgotten];
//   - check_forwarded.go: a message without an ID is applied at most once and in the order of
//     its connection, and not at all if its client was told so, whichever of its origin and its
//     leader fails [an origin sends again what the log has, or what the leader has refused; a blank
//     origin lets later messages go first: order_test.go];
//   - check_responses.go: a process that runs on gives exactly one response to each publish and each commit of a batch
//     [the end of a fast-ingest batch is applied, and its response dies with the leader: responses_test.go];
//   - check_batches.go: atomic batches are stored whole or not at all, fast-ingest
//     batches in order, without gaps if they must not have any, and as far as their
//     publishers are told [a batch without gaps goes on behind a refused message];
//   - check_pair.go: no member has, and no client reads, a part of an atomic batch across streams.
//     One in seven runs has such batches, and takes a stream out of their group now and then (pair.go);
//   - check_letters.go: a message that its consumer gives up has exactly one copy, or is still in
//     its stream. One in seven runs has such a work queue, whose target is full or gone at times (jobs.go);
//   - check_keys.go: with order per key, only the oldest message of a key is in flight, and a stuck key stops no
//     other. One in seven runs has such a work queue (orders.go);
//   - stage.go: a task whose workers acknowledge it in a publish has exactly one result, in the order of its key. One in
//     eleven runs has such workers;
//   - watchers.go: an ordered consumer delivers exactly the messages that its client has asked for, in order, or
//     the client gets an error. It begins with all that was acknowledged, and counts its pending messages exactly. The
//     clients replace their consumers as nats.go and nats.js do. One in seven runs without disasters has them
//     [a client that has got nothing is served from sequence 1];
//   - check_devices.go: the stream and each persistent subscriber get a device's readings in order, with QoS 2 exactly once.
//     A client ID has one connection, each ended connection has one will, and the last state is retained. About one in
//     fifteen runs has MQTT devices (plant.go) [the message of an ended connection is stored after its will; a PUBREL is
//     sent before the PUBREC is committed; a takeover drops the will];
//   - check_counters.go: a counter has the sum of what was added, each time once;
//   - check_schedules.go: schedules fire in their time, once for each, and not after
//     their end;
//   - check_removed.go: messages leave for a reason, and limits are kept [a limit lets
//     one more in; a purge takes one more; a message ends a quarter of its time to live
//     early];
//   - check_mortal.go: a message is gone when its own time to live is over, on every
//     member and not before, and the last of its subject leaves a marker [it ends late;
//     nobody proposes the ends that leave markers; the last one ends without a marker];
//   - check_rollups.go: what was replaced is shown to nobody from then on, and goes [it
//     is read until it has gone, or handed to a consumer];
//   - check_consumers.go: a consumer never skips, and does not deliver what is known to
//     be acknowledged [a consumer's floor skips a message; a deposed leader serves a later pull
//     request: order_test.go];
//   - check_places.go: an early delivery keeps MaxAckPending, and only a committed ack frees a single place;
//   - check_losses.go: each message that a consumer gets is acknowledged, open or counted as lost, and a count
//     lasts for a day [a removed message that was delivered is not counted];
//   - check_limits.go: an account has never more streams than it may have [the limits
//     of an account are not written to the log];
//   - check_pauses.go: nothing is delivered while a consumer is paused but what was
//     under way [a pause is ignored, or forgotten by the next leader];
//   - check_resets.go: a consumer that was reset delivers again from there on [a reset
//     does not lead back];
//   - check_groups.go: a consumer has one pinned client at a time, which keeps its pin
//     while it asks; who wants others to wait is served while they do [who is not
//     pinned is served; a pin ends before its time; two messages, or unanswered ones,
//     are an overflow early];
//   - check_dead.go: an entry in which nothing lives leaves the file [what was dead
//     before a crash is forgotten];
//   - check_copies.go: nobody copies a store without need, or again and again [a leader
//     lets go of what linked followers still need, or of what somebody needs who opens
//     a copy or restarts: rejoin_test.go];
//   - check_time.go: time in the log passes at the rate of time [the log's clock is a
//     wall clock, or not followed];
//   - upgrade.go: no process of the old release gets data of the new level, and no level rises
//     unasked [a member keeps its links to the old release];
//   - copies.go: mirrors and sourced streams have what their origin has;
//   - quiet.go: everything comes back.
//
// # What it leaves out
//
// TLS, the hello's encoding and the NATS server are tested with real processes.
// That a transaction of which the meta page is on the disk and others are not is
// either impossible or noticed is taken for granted here and tested in package wal. A disk that goes back is noticed
// only if the others have seen a later start of its store, or heard of what it lacks,
// and still know, so the simulation waits for such a moment; cloned disks are outside.
package simulation
