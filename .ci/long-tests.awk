# Prints a pattern for `go test -run` that matches the tests which say that they are long.
# It prints nothing if another function says so, because its callers would run in neither tier.
/^func / { name = $2; sub(/\(.*/, "", name) }
/^}/ { name = "" }
/tier\.Long\(|testing\.Short\(/ {
	if (name !~ /^Test/) {
		print FILENAME ":" FNR ": move this call into the test function" >"/dev/stderr"
		misplaced = 1
	}
	names = names "|" name
}
END { if (!misplaced) print "^(" substr(names, 2) ")$" }
