// Package passwords verifies passwords against bcrypt hashes and the hashes of Mosquitto 1.6 to 2.1.
//
// After a power failure, all devices of a site log in at once, and each hash may take a tenth of a second. [Verify]
// therefore follows these rules, for all ports of the process together:
//
//   - Slow hashes get at most half of the processors. The rest stays with connected clients and the mesh.
//   - Logins wait in a bounded queue. Addresses take turns, so one that guesses passwords hardly delays the others.
//   - A caller that hangs up while it waits leaves the queue.
//   - The right password of a hash is remembered as a keyed digest, and so is the last wrong password.
package passwords
