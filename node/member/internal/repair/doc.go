// Package repair fills the holes of a store from the other members.
package repair
