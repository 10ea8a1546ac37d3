// Package mosquitto holds the MQTT broker against Mosquitto. It has only tests, all of the long tier.
//
// One runs Mosquitto's own tests of a broker, which `make tools` unpacks from Debian's source package.
// testdata/excluded.txt gives the reason for each one that does not run. The other gives both brokers the same seeded
// packets, and compares what each client receives. differences.md lists the intended differences.
package mosquitto
