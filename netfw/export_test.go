//go:build system

package netfw

// AsOnOldKernel makes a Host ask for a flag of tables that no kernel knows, as Linux before 6.9 does not know persist.
func AsOnOldKernel(c Config) Config {
	c.tableFlags = 1 << 30
	return c
}
