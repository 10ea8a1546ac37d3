// Package sparkplug has the two services that nats-server's MQTT gateway gives to Sparkplug B. It keeps birth messages
// as certificates, and it corrects the time in the death message of an edge node.
//
// A birth or death topic is spBv1.0/GROUP/TYPE/NODE or spBv1.0/GROUP/TYPE/NODE/DEVICE. TYPE is NBIRTH or DBIRTH for a
// birth, and NDEATH for such a death. The gateway checks nothing else, so a level may be empty.
//
// The gateway refuses no topic below $sparkplug/. A client with the permission may publish, retain or delete a
// certificate itself. Such a message makes no further certificate.
package sparkplug
