package dns01

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// awaitTimeout bounds the wait for the servers that answer without the record.
	awaitTimeout = 3 * time.Minute
	// silenceTimeout bounds the wait for a server that does not answer, if another server has the record.
	silenceTimeout = 30 * time.Second
)

// pollBackoff sets the delay between two rounds of queries.
var pollBackoff = backoff.Policy{First: 250 * time.Millisecond, Max: 4 * time.Second}

var errMissing = errors.New("it answers without the record")

// Await waits until the authoritative servers have the records. On error, it also returns the record that it was waiting
// for. A server that never answers is skipped without an error if another server has confirmed the record.
func (c *Client) Await(ctx context.Context, records []Record) (late Record, err error) {
	start := time.Now()
	servers := map[string]map[string][]string{}
	silent := map[string]bool{} // each server delays only the first record
	for _, r := range records {
		if servers[r.Zone] == nil {
			if servers[r.Zone], err = c.nameservers(ctx, r.Zone); err != nil {
				return r, err
			}
		}
		waiting := maps.Clone(servers[r.Zone])
		maps.DeleteFunc(waiting, func(name string, _ []string) bool { return silent[r.Zone+" "+name] })
		if err := c.await(ctx, r, waiting, start); err != nil {
			return r, err
		}
		for name := range waiting {
			silent[r.Zone+" "+name] = true
		}
	}
	return Record{}, nil
}

// await deletes each server from waiting once it has the record. It asks again after every failure, and returns the last
// round's error after awaitTimeout or when ctx ends. Servers that do not answer are given up on without an error after
// silenceTimeout, provided that another server has confirmed the record and no server lacks it.
func (c *Client) await(ctx context.Context, r Record, waiting map[string][]string, start time.Time) error {
	all := len(waiting)
	first := time.Now()
	for delay := pollBackoff.First; ; delay = pollBackoff.Next(delay) {
		var why error
		for _, name := range slices.Sorted(maps.Keys(waiting)) {
			if err := c.has(ctx, waiting[name], r); err == nil {
				delete(waiting, name)
			} else if !errors.Is(why, errMissing) {
				why = fmt.Errorf("the name server %s did not confirm %s: %w", name, r.Name, err)
			}
		}
		if why == nil {
			return nil
		}
		onlySilentLeft := !errors.Is(why, errMissing)
		someConfirmed := len(waiting) < all
		if onlySilentLeft && someConfirmed && time.Since(first) > silenceTimeout {
			return nil
		}
		if time.Since(start) > awaitTimeout || !sleep.For(ctx, delay) {
			return why
		}
	}
}

// has returns nil if one server has the record. It tries the server's addresses in order until one answers. If no address
// answers, it returns the last error.
func (c *Client) has(ctx context.Context, addresses []string, r Record) error {
	err := errors.New("the resolvers returned no address for it")
	for _, address := range addresses {
		var reply *dns.Msg
		if reply, err = c.query(ctx, address, r.Name, dns.TypeTXT, false); err != nil {
			continue
		}
		for _, rr := range reply.Answer {
			if txt, ok := rr.(*dns.TXT); ok && strings.Join(txt.Txt, "") == r.Value {
				return nil
			}
		}
		return errMissing
	}
	return err
}
