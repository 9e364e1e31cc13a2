package siteprocess

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

func TestOnlyRoutesCanExceedTheLimitOfCounters(t *testing.T) {
	for lastPath, fits := range map[string]bool{nodestats.NoPath: true, "/": false} {
		var sent bytes.Buffer
		encoder := cbor.NewEncoder(&sent)
		for i := range maxCounters + 1 {
			var c nodestats.Counter
			c.Path = "/"
			if i == maxCounters {
				c.Path = lastPath
			}
			if err := encoder.Encode(c); err != nil {
				t.Fatal(err)
			}
		}
		all, err := readCounters(&sent, isRouteCounter)
		if fits != (err == nil) || fits != (len(all) == maxCounters) {
			t.Errorf("with %q as the last path: %d counters, error %v", lastPath, len(all), err)
		}
	}
}

func TestInvalidCountersOfEndpoints(t *testing.T) {
	for name, spoil := range map[string]func(*nodestats.Counter){
		"":                          func(*nodestats.Counter) {},
		"a name":                    func(c *nodestats.Counter) { c.Host = "example.com" },
		"a route":                   func(c *nodestats.Counter) { c.Name = "shop" },
		"an unknown outcome":        func(c *nodestats.Counter) { c.Outcomes["teleported"] = 1 },
		"a failure without outcome": func(c *nodestats.Counter) { c.Failed++ },
		"too many outcomes":         func(c *nodestats.Counter) { c.Outcomes[nodestats.NotFound] = 2 },
		"an overflow":               func(c *nodestats.Counter) { c.Outcomes[nodestats.NotFound] = math.MaxUint64 },
		"fewer started than ended":  func(c *nodestats.Counter) { c.Started = 1 },
		"too many open":             func(c *nodestats.Counter) { c.Open.Requests = math.MaxUint64 },
		"connections":               func(c *nodestats.Counter) { c.Open.Connections = 1 },
	} {
		c := nodestats.Counter{Started: 3, Open: nodestats.Open{Requests: 2}}
		c.Traffic = nodestats.Traffic{Total: 2, Failed: 1, Outcomes: nodestats.Outcomes{nodestats.BrokenBody: 1}}
		c.Host = "10.0.0.1"
		spoil(&c)
		var sent bytes.Buffer
		encoder := cbor.NewEncoder(&sent)
		if err := errors.Join(encoder.Encode(c), encoder.Encode(nil)); err != nil {
			t.Fatal(err)
		}
		all, err := readCounters(&sent, isEndpointCounter)
		if name == "" && !reflect.DeepEqual(all, []nodestats.Counter{c}) {
			t.Errorf("a valid counter became %v, with the error %v", all, err)
		}
		if name != "" && err == nil {
			t.Errorf("a counter with %s was accepted", name)
		}
	}
}
