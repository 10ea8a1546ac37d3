// Package pagecheck reads the pages of a bbolt file without bbolt. It is the only package that
// knows bbolt's page layout, and it never writes.
//
// bbolt trusts its pages, and panics on a wrong one. So a store is checked here before bbolt opens
// it, and a corrupt store is salvaged here.
package pagecheck
