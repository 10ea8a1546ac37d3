// Package clients tests Holdfast with other people's clients and with browsers, as the manual tells their users.
// It has only tests, and all are in the long tier. `make tools` gets the programs, except nats.py.
//
// The tests share one site of three nodes from `holdfast init --secure`. The manual's samples name their stream and
// their bucket, so the tests run one after the other, and each deletes what it has created. The scripts in
// internal/webpage/browser that kill and wipe nodes start clusters of their own, and so do the tests in devices_test.go.
//
// Each sample meets every temporary error and a permanent one. Each client must be refused with a wrong password, and
// must refuse an unknown authority. `make page` runs only the browsers, and SCREENSHOTS=/absolute/directory keeps a
// picture of each step.
package clients
