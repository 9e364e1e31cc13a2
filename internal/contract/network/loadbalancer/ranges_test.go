package loadbalancer

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestParseRange(t *testing.T) {
	for text, want := range map[string]string{
		"192.0.2.5":               "{default 192.0.2.5 192.0.2.5}",
		"lan=192.0.2.5-192.0.2.9": "{lan 192.0.2.5 192.0.2.9}",
		"192.0.2.16/28":           "{default 192.0.2.16 192.0.2.31}",
		"192.0.2.0/24":            "{default 192.0.2.1 192.0.2.254}",
		"2001:db8::/120":          "{default 2001:db8::1 2001:db8::ff}",
		"192.0.2.200/24":          "not the start",
		"nodes=192.0.2.5":         "the name",
		"=192.0.2.5":              "the name",
		"":                        "expected unicast",
		"192.0.2.5-9":             "expected unicast",
		"192.0.2.9-192.0.2.5":     "expected unicast",
		"192.0.2.5-2001:db8::1":   "expected unicast",
		"127.0.0.0/8":             "expected unicast",
		"::ffff:192.0.2.5":        "expected unicast",
	} {
		if got := fmt.Sprint(ParseRange(text)); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestRangesFromAWindowsFile(t *testing.T) {
	ranges, err := ParseRanges(map[string]string{"lan": "\ufeff192.0.2.5-192.0.2.9\r\n2001:db8::5, 198.51.100.1\r\n"})
	if err != nil || len(ranges) != 3 {
		t.Fatal(ranges, err)
	}
	for prefix, overlaps := range map[string]bool{"192.0.0.0/16": true, "192.0.2.8/30": true, "192.0.2.12/30": false} {
		if err := CheckOverlap(ranges, []netip.Prefix{netip.MustParsePrefix(prefix)}); (err != nil) != overlaps {
			t.Errorf("%s: %v", prefix, err)
		}
	}
}
