// Package regression lets the previous release judge this one. It has only tests.
//
// Two sites get the same seeded programs, reloads and restarts. Both begin with the previous release, and one is upgraded in the
// middle. After each round they must agree on who has received what, on what is stored, and on the findings. differences_test.go
// lists each intended difference with its line of the changelog.
//
// To compare other revisions or seeds:
//
//	go test ./test/regression -previous b4b19f52 -next bdbedcde -seeds 1
package regression
