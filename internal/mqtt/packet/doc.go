// Package packet encodes and decodes the control packets of MQTT 5, 3.1.1 and 3.1.
package packet
