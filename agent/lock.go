package agent

import "github.com/holt-project/holt/internal/linux/datadir"

// lock takes the data folder for this process. The lock ends with the process, however it ends.
func (c *Config) lock() (release func(), err error) { return datadir.Lock(c.DataDir, "agent") }
