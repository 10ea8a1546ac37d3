// Package events describes what has happened to a site.
package events
