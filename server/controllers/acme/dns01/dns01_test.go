package dns01

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/server/objects/acmestate"
)

// offline returns a client whose questions go to a function. That gets "SERVER TYPE NAME", and returns lines of a zone file.
func offline(answer func(question string) (string, error)) *Client {
	c := New(acmestate.DNS{Resolvers: []string{"dead", "resolver"}, Zones: map[string]acmestate.Zone{"a.test": {}, "sub.a.test": {}}})
	c.exchange = func(_ context.Context, _ *dns.Client, m *dns.Msg, server string) (*dns.Msg, error) {
		if server == "dead" {
			return new(dns.Msg).SetRcode(m, dns.RcodeServerFailure), nil
		}
		q := m.Question[0]
		reply := new(dns.Msg).SetReply(m)
		text, err := answer(server + " " + dns.TypeToString[q.Qtype] + " " + q.Name)
		for data := range strings.FieldsSeq(text) {
			rr, _ := dns.NewRR(q.Name + " " + dns.TypeToString[q.Qtype] + " " + data)
			reply.Answer = append(reply.Answer, rr)
		}
		return reply, err
	}
	return c
}

func TestWhereTheRecordGoes(t *testing.T) {
	aliases := map[string]string{"_acme-challenge.b.test.": "hop.test.", "hop.test.": "B.Sub.a.test.", "_acme-challenge.out.a.test.": "c.test.",
		"_acme-challenge.loop.test.": "_acme-challenge.loop.test.", "_acme-challenge.wild.a.test.": "dynamic.test.", "*.wild.a.test.": "dynamic.test."}
	c := offline(func(question string) (string, error) {
		if strings.Contains(question, "broken") {
			return "", errors.New("timeout")
		}
		return aliases[strings.TrimPrefix(question, "resolver CNAME ")], nil
	})
	for host, want := range map[string]string{
		"a.test":        "{a.test _acme-challenge.a.test v}",
		"b.test":        "{sub.a.test b.sub.a.test v}",
		"wild.a.test":   "{a.test _acme-challenge.wild.a.test v}",
		"out.a.test":    "c.test is not in any configured zone",
		"nota.test":     "is not in any configured zone",
		"loop.test":     "a loop of CNAMEs",
		"broken.a.test": "no resolver answered the query for CNAME",
	} {
		if got := fmt.Sprint(c.Locate(t.Context(), host, "v")); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
	}
}

func TestWaitingForTheAuthoritativeServers(t *testing.T) {
	const (
		never  = time.Hour
		silent = -1
	)
	for name, c := range map[string]struct {
		first, second, took time.Duration
		want                string
	}{
		"at once":        {0, 0, 0, "<nil>"},
		"slow secondary": {0, time.Minute, time.Minute, "<nil>"},
		"stale":          {0, never, awaitTimeout, "ns2.test did not confirm x.a.test: it answers without the record"},
		"one is silent":  {0, silent, silenceTimeout, "<nil>"},
		"silent, stale":  {silent, never, awaitTimeout, "ns2.test did not confirm"},
		"all are silent": {silent, silent, awaitTimeout, "timeout"},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			known := map[string]string{"resolver NS a.test.": "ns1.test. ns2.test.", "resolver A ns1.test.": "192.0.2.1",
				"resolver A ns2.test.": "192.0.2.2", "resolver AAAA ns2.test.": "2001:db8::2"}
			client := offline(func(question string) (string, error) {
				server, _, _ := strings.Cut(question, " ")
				switch delay, reached := map[string]time.Duration{"192.0.2.1:53": c.first, "[2001:db8::2]:53": c.second}[server]; {
				case server == "resolver":
					return known[question], nil
				case !reached || delay == silent:
					return "", errors.New("timeout")
				case time.Since(start) < delay:
					return "old", nil
				}
				return "old v w", nil
			})
			_, err := client.Await(t.Context(), []Record{{"a.test", "x.a.test", "v"}, {"a.test", "x.a.test", "w"}})
			if took := time.Since(start); !strings.Contains(fmt.Sprint(err), c.want) || took < c.took || took > c.took+pollBackoff.Max {
				t.Errorf("%s: %v after %s, want %s after %s", name, err, took, c.want, c.took)
			}
		})
	}
}

func TestAZoneWithoutNameServers(t *testing.T) {
	_, err := offline(func(string) (string, error) { return "", nil }).Await(t.Context(), []Record{{"a.test", "x.a.test", "v"}})
	if !strings.Contains(fmt.Sprint(err), "no NS record for a.test") {
		t.Error(err)
	}
}

func TestSilenceDoesNotMeanThatNoWildcardExists(t *testing.T) {
	silentQueries := 0
	c := offline(func(question string) (string, error) {
		if strings.HasPrefix(question, "silent") {
			silentQueries++
			return "", errors.New("timeout")
		}
		return map[string]string{"up A x.*.shop.a.test.": "192.0.2.1"}[question], nil
	})
	record := Record{"a.test", "_acme-challenge.shop.a.test", "v"}
	c.settings.Zones["a.test"] = acmestate.Zone{Nameservers: []string{"silent", "up"}}
	hidden, err := c.Wildcards().HiddenBy(t.Context(), record)
	if err != nil || len(hidden) != 1 || silentQueries != 2 { // one over UDP, and one over TCP
		t.Errorf("got %v, %v after %d queries to the silent server", hidden, err, silentQueries)
	}
	c.settings.Zones["a.test"] = acmestate.Zone{Nameservers: []string{"silent"}}
	if _, err := c.Wildcards().HiddenBy(t.Context(), record); !strings.Contains(fmt.Sprint(err), "did not answer") {
		t.Errorf("got %v", err)
	}
}
