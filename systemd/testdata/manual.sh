# Functions with which a machine runs the code blocks of the manual that it has installed.

# block PAGE TEXT: prints the first code block of a page that has the text.
block() {
	text=$2 perl -0777 -ne 'while (/^ *```\w*\n(.*?)^ *```$/gms) { print($1), exit if index($1, $ENV{text}) >= 0 } die "$ARGV has no block with $ENV{text}\n"' \
		"/usr/local/share/doc/holdfast/docs/operate/$1"
}
# line PAGE TEXT: prints the one line of that block with the text.
line() { block "$@" | grep -m 1 -F -- "$2"; }
# inline PAGE TEXT: prints the first inline code of a page that begins with the text.
inline() { grep -m 1 -o -- "\`$2[^\`]*" "/usr/local/share/doc/holdfast/docs/operate/$1" | cut -c 2-; }
# follow: runs the commands of its input, and fails if any of them fails. The machine's only account is root.
follow() {
	local commands
	commands=$(sed 's/sudo -u holdfast /setpriv --reuid=holdfast --regid=holdfast --clear-groups /; s/sudo //g')
	[ -n "$commands" ]
	bash -ec "$commands" </dev/null 2>&1 | tee said
}
said() { grep -q -- "$1" said; }
