package proxy

import "time"

// SetMaxWait replaces appsleep.MaxWait, because synctest cannot control the clock of a loop that waits in epoll.
func (c *Config) SetMaxWait(limit time.Duration) { c.maxWait = limit }

// SetSweepInterval shortens the wait for a backend that acknowledges nothing.
func (c *Config) SetSweepInterval(interval time.Duration) { c.sweepInterval = interval }

// SetFirstDialTimeout replaces firstDialTimeout.
func (c *Config) SetFirstDialTimeout(timeout time.Duration) { c.firstDialTimeout = timeout }

// Waiters returns how many clients hold a place among those that wait for an app.
func (p *Proxy) Waiters() (count int64) {
	for _, s := range p.usedStats() {
		count += s.waiters.Load()
	}
	return count
}

// FailedDials returns how often a backend could not be reached.
func (p *Proxy) FailedDials() (count uint64) {
	for _, s := range p.usedStats() {
		count += s.failures[dialFailed].Load()
	}
	return count
}
