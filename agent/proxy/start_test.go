package proxy_test

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"

	"github.com/holt-project/holt/agent/proxy"
)

// flushedInterceptor fails as after nft flush ruleset, and completes the change all the same.
type flushedInterceptor struct{ proxy.Interceptor }

func (f flushedInterceptor) Intercept(protocol uint8, add, remove []netip.AddrPort) error {
	return errors.Join(syscall.ENOENT, f.Interceptor.Intercept(protocol, add, remove))
}

// At a boot, the machine's firewall may load its rules while the agent starts. oneHost fails unless the proxy starts.
func TestStartOutlivesAFlushOfTheRuleset(t *testing.T) {
	oneHost(t, func(c *proxy.Config) { c.Interceptor = flushedInterceptor{c.Interceptor} })
}
