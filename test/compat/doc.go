// Package compat checks that everything released keeps working. Only its own tests use it.
//
// The baseline is text in testdata, so the check needs no git history:
//
//   - api/ has an outline of each importable package: its exported declarations as Go
//     source without function bodies. TestReleasedAPI outlines today's code in the same way,
//     type-checks both against today's standard library and dependencies, and compares them
//     with golang.org/x/exp/apidiff. A newer toolchain or dependency changes both sides alike.
//   - surface.txt lists the commands, flags, exit codes, configuration keys, HTTP routes,
//     JSON fields and metrics. TestReleasedSurface checks each line against the binary.
//
// apidiff alone rejects a type that has moved to another package and left an alias. An
// outline therefore declares each type in the package and under the name that the release
// gave it. The move passes, and the type's fields and methods are still compared.
//
// Every exported name is frozen by its release. So TestAddedNamesHaveReasons asks for a reason
// for each new one outside the packages that the manual supports.
//
// At a release, add the new lines to surface.txt and record the outlines:
//
//	go test ./test/compat -run TestReleasedAPI -record
package compat
