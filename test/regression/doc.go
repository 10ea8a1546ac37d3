// Package regression lets the previous release judge this one. It has only tests.
//
// Two sites get the same seeded programs, reloads and restarts. Both begin with the previous release, and one is upgraded in the
// middle. After each round they must agree on who has received what, on what is stored, and on the findings. differences_test.go
// lists each intended difference with its line of the changelog.
//
// The programs are NATS clients and MQTT devices. An incident, such as a full store or a lost majority, may stop a faulty release
// for good. So each incident gets a new site of each release.
//
// To compare other revisions or seeds:
//
//	go test ./test/regression -previous bdbedcde -next 4d51c6b2 -seeds 1
package regression
