// Package release reads the program that `holdfast deploy` installs: the running one, or a binary, .tar.gz, .deb or
// .rpm of `make dist`. It tells these apart by their content, takes the architecture and the highest level from the
// program itself, and runs nothing.
package release
