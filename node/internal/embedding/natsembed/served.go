package natsembed

// ServedAccounts returns the accounts with JetStream in an included file, which may be "", as the state
// machine knows them. Known is false if the file has an error, or if an operator's JWTs decide.
func ServedAccounts(include string) (names []string, known bool) {
	in, err := readIncluded(include)
	if err != nil || in.hasOperator() {
		return nil, false
	}
	for _, a := range in.served() {
		names = append(names, machineName(a.name))
	}
	return names, true
}
