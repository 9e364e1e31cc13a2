package dnssettings

import (
	"fmt"
	"strings"
	"testing"
)

func TestFilesFromWindows(t *testing.T) {
	s, problems := Parse(map[string]string{
		"hosts":        "\ufeff192.0.2.1 *.Lab.test NAS.test. # storage\r\n\r\n2001:db8::1\tnas.test\r\n",
		"aliases":      "\ufeffa.test b.test\r\n",
		"stub-domains": "corp 192.0.2.2 [2001:db8::2]:5353\r\n",
		"upstreams":    "192.0.2.3\r\n2001:db8::3",
	})
	const want = "{map[*.lab.test.:[192.0.2.1] nas.test.:[192.0.2.1 2001:db8::1]] map[192.0.2.1:nas.test. 2001:db8::1:nas.test.] " +
		"map[a.test.:b.test.] map[corp.:[192.0.2.2:53 [2001:db8::2]:5353]] [192.0.2.3:53 [2001:db8::3]:53]}"
	if got := fmt.Sprint(*s); got != want || problems != nil {
		t.Errorf("got %s and %q", got, problems)
	}
}

func TestInvalidLinesAreNamedAndSkipped(t *testing.T) {
	for key, lines := range map[string][]string{
		"hosts":        {"nas.test 192.0.2.1", "192.0.2.1", "192.0.2.1 good a..b", "192.0.2.1 " + strings.Repeat("x", 64)},
		"aliases":      {"a", "a b c", "a *.b", "a ."},
		"stub-domains": {"corp", "corp ns.corp", "*.corp 192.0.2.1"},
		"upstreams":    {"192.0.2.1:0", "192.0.2.1 x"},
		"Corefile":     {".:53 {}"},
	} {
		for _, line := range lines {
			s, problems := Parse(map[string]string{key: line})
			if len(problems) != 1 || !strings.Contains(problems[0], key) || len(s.Hosts)+len(s.Aliases)+len(s.StubDomains)+len(s.Upstreams) > 0 {
				t.Errorf("%s %q: got %v and %q", key, line, *s, problems)
			}
		}
	}
}
