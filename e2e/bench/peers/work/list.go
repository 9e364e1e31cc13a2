package work

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
)

// minLists is how many lists there are at least, for their median.
const minLists = 5

// List has the first client list again and again for the window, and returns the median time.
func (l Load) List(ctx context.Context, r Request) (time.Duration, error) {
	c := l.Clients[0]
	if _, err := c.Do(ctx, r); err != nil { // to warm up
		return 0, err
	}
	var took []time.Duration
	for begun := time.Now(); len(took) < minLists || time.Since(begun) < l.Window; {
		one := time.Now()
		if _, err := c.Do(ctx, r); err != nil {
			return 0, err
		}
		took = append(took, time.Since(one))
	}
	return figures.Percentile(took, 50), nil
}

// Revision is that of a collection, from which it can be watched.
func Revision(ctx context.Context, c *Client, o Objects) (string, error) {
	body, err := c.Open(ctx, Request{Method: "GET", Path: o.Path, Query: "limit=1"})
	if err != nil {
		return "", err
	}
	var list struct {
		Metadata struct {
			ResourceVersion string `json:"resourceVersion"`
		} `json:"metadata"`
	}
	err = errors.Join(json.NewDecoder(body).Decode(&list), body.Close())
	if err == nil && list.Metadata.ResourceVersion == "" {
		err = fmt.Errorf("the list of %s has no resourceVersion", o.Path)
	}
	return list.Metadata.ResourceVersion, err
}
