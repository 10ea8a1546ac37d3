// Package journal keeps the events of one member, and the samples behind its plots.
package journal
