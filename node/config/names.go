package config

// PeekNames is like Peek, for a command that needs the names of the node and of its cluster.
func PeekNames(path string) (*Config, error) {
	c, err := read(path, Overrides{})
	if err != nil {
		return nil, err
	}
	c.checkNames()
	if err := c.source.errors(); err != nil {
		return nil, err
	}
	return c, nil
}
