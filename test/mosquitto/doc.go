// Package mosquitto holds the MQTT broker against Mosquitto. It has only tests. Those that need Mosquitto are
// of the long tier.
//
// One runs Mosquitto's own tests of a broker, which `make tools` unpacks from Debian's source package.
// testdata/excluded.txt gives the reason for each one that does not run. Others give both brokers the same seeded
// packets, files or certificates, and compare what each client receives. differences.md leads to the intended differences.
package mosquitto
