package podranges_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/contract/network/podranges"
	"github.com/holt-project/holt/internal/dualstack"
)

var first = dualstack.ValidPrefixes("10.42.0.0/16")

func TestParseKeepsTheValidRanges(t *testing.T) {
	for text, problem := range map[string]string{
		"":                       "<nil>",
		"10.44.0.0":              "is not a range",
		"10.44.1.0/16":           "write 10.44.0.0/16",
		"10.44.0.0/25":           "smaller than one node's subnet",
		"10.0.0.0/8":             "overlaps the pod range 10.42.0.0/16",
		"10.49.0.0/16":           "overlaps the pod range 10.48.0.0/12",
		"126.0.0.0/7":            "reserved addresses",
		"::ffff:10.44.0.0/112":   "reserved addresses",
		"fd00:44::/48":           "an IPv6 range, but the cluster does not use that IP family",
		strings.Repeat("x,", 32): "more than 32 ranges",
	} {
		added, err := podranges.Parse(map[string]string{"ranges": "10.48.0.0/12\n" + text}, first)
		if added.String() != "10.48.0.0/12" || !strings.Contains(fmt.Sprint(err), problem) {
			t.Errorf("%q gives %v and %v, want the problem %q", text, added, err, problem)
		}
	}
	if _, err := podranges.Parse(map[string]string{"range": "10.48.0.0/12"}, first); err == nil {
		t.Error("a misspelled key is ignored")
	}
}

func FuzzParse(f *testing.F) {
	f.Add("10.48.0.0/12, fd00:44::/48\n10.49.0.0/24")
	first := dualstack.ValidPrefixes("10.42.0.0/16", "fd00:42::/48")
	f.Fuzz(func(t *testing.T, text string) {
		added, _ := podranges.Parse(map[string]string{"ranges": text}, first)
		for i, r := range added {
			if slices.ContainsFunc(slices.Concat(first, added[:i]), r.Overlaps) {
				t.Errorf("%v overlaps an earlier range of %v", r, added)
			}
		}
		if again, err := podranges.Parse(map[string]string{"ranges": added.String()}, first); err != nil || !slices.Equal(again, added) {
			t.Errorf("%v is read back as %v: %v", added, again, err)
		}
	})
}
