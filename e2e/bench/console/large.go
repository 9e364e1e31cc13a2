package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/hollow"
	"github.com/holt-project/holt/e2e/bench/peers/side"
	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/console/browser"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	nodes    = 60
	apps     = 50
	replicas = 100
	consoles = 20
)

// cluster is one server with simulated nodes, and a browser that is logged in.
type cluster struct {
	*bench
	server        *side.Cluster
	client        *work.Client
	nodes         *hollow.Nodes
	browser       *browser.Browser
	origin, token string
	version       int
}

func (b *bench) large(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(b.Rounds)*5*time.Minute)
	defer cancel()
	dir, err := os.MkdirTemp(filepath.Dir(b.programs.Images), "bench-console-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &cluster{bench: b, server: side.Holt(b.programs.Holt, dir, 1)}
	defer c.server.Stop()
	if err := c.start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.nodes.Stop()) }()
	link, stop, err := browser.Relay(ctx, b.programs.Holt, filepath.Join(dir, "server-1", "admin.kubeconfig"))
	if err != nil {
		return err
	}
	defer stop()
	if c.browser, err = browser.Start(ctx); err != nil {
		return err
	}
	defer c.browser.Close()
	err = c.logIn(link)
	for round := 0; round < b.Rounds && err == nil; round++ {
		first := round % 2 // Events pile up, so a later rollout costs more
		err = errors.Join(c.watchRollout(ctx, 1-first), c.watchRollout(ctx, first), c.drawHome(ctx))
	}
	return err
}

func (c *cluster) start(ctx context.Context) (err error) {
	if err := c.server.Start(ctx); err != nil {
		return err
	}
	if err := c.server.Ready(ctx); err != nil {
		return err
	}
	if c.client, err = work.NewClient(c.server.APIs()[0], c.server.TLS()); err != nil {
		return err
	}
	if c.nodes, err = hollow.Start(ctx, []*work.Client{c.client}, nodes, hollow.Renewal); err != nil {
		return err
	}
	if err := deploy(ctx, c.client, apps, replicas); err != nil {
		return err
	}
	return c.nodes.Await(ctx, c.nodes.Running, apps*replicas)
}

func (c *cluster) logIn(link string) error {
	tab := c.browser.Open(link)
	defer tab.Close()
	tab.See(".bar", "")
	c.origin, _, _ = strings.Cut(link, "/#")
	c.token = browser.Eval[string](tab, "localStorage.token")
	return tab.Err()
}

// openHome returns a tab with an empty cache.
func (c *cluster) openHome(ctx context.Context) *browser.Tab {
	tab := c.browser.Open(c.origin + "/assets/icon.svg")
	browser.Eval[string](tab, fmt.Sprintf("localStorage.token = %q", c.token))
	harness.Sleep(ctx, time.Second) // the start of the tab's process is no part of a visit
	tab.Load("/")
	return tab
}

// rollOut replaces the pods of one app every two seconds.
func (c *cluster) rollOut(ctx context.Context, times int) error {
	gone := c.nodes.Gone()
	for n := range times {
		c.version++
		next := time.Now().Add(2 * time.Second)
		if _, err := c.client.Do(ctx, deployment(n, replicas, c.version)); err != nil {
			return err
		}
		harness.Sleep(ctx, time.Until(next))
	}
	return c.nodes.Await(ctx, c.nodes.Gone, gone+int64(times*replicas))
}

func (c *cluster) watchRollout(ctx context.Context, column int) (err error) {
	stop := c.openConsoles(ctx, []int{with: consoles, without: 0}[column])
	defer func() { err = errors.Join(err, stop()) }()
	begun := time.Now()
	before, err := c.server.CPU()
	if err := errors.Join(err, c.rollOut(ctx, 10)); err != nil {
		return err
	}
	after, err := c.server.CPU()
	c.table.Add("20 consoles: the server's CPU in a rollout, of one core", column, figures.Percent, 100*(after-before).Seconds()/time.Since(begun).Seconds())
	return err
}

// frames is the start of a script that can wait for the next frame.
const frames = "(async () => { const frame = () => new Promise(requestAnimationFrame);"

func (c *cluster) drawHome(ctx context.Context) error {
	tab := c.openHome(ctx)
	defer tab.Close()
	c.table.Add("Home with 5,000 pods: first visit, until it is drawn", with, figures.Seconds, browser.Eval[float64](tab, frames+`
		while (document.getElementsByClassName("cell").length < 5000) await frame();
		await frame();
		return performance.now() / 1000 })()`))
	const scroll = frames + `
		const begun = await frame();
		for (let i = 0; i < 240; i++, await frame()) scrollBy(0, i < 120 ? 30 : -30);
		return 240_000 / (performance.now() - begun) })()`
	c.table.Add("Home with 5,000 pods: frames a second, scrolling", with, figures.Count, browser.Eval[float64](tab, scroll))
	rolled := make(chan error)
	go func() { rolled <- c.rollOut(ctx, 2) }()
	c.table.Add("Home with 5,000 pods: frames a second, scrolling in a rollout", with, figures.Count, browser.Eval[float64](tab, scroll))
	return errors.Join(<-rolled, tab.Err())
}
