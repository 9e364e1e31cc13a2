package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

// copyToServers sends a file to the hosts of all servers at once.
func (b *bench) copyToServers(ctx context.Context, path string) (arrival, error) {
	var receivers []*httptest.Server
	for _, host := range b.cluster.Servers() {
		r, err := startReceiver(host, b.cluster.Local.DataDir(host.Name))
		if err != nil {
			return arrival{}, err
		}
		defer r.Close()
		receivers = append(receivers, r)
	}
	var group errgroup.Group
	began := time.Now()
	times := make([]time.Duration, len(receivers))
	for i, r := range receivers {
		group.Go(func() error {
			err := sendFile(ctx, r, path)
			times[i] = time.Since(began)
			return err
		})
	}
	err := group.Wait()
	slices.Sort(times)
	return arrival{times[len(times)/2], times[len(times)-1]}, err
}

// startReceiver listens in a host's network namespace, and stores a request's body in dir.
func startReceiver(host localcluster.Host, dir string) (*httptest.Server, error) {
	r := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if err := storeSynced(dir, req.Body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})}}
	err := harness.InNetNS("/run/netns/"+host.NetNS, func() (err error) {
		r.Listener, err = net.Listen("tcp", net.JoinHostPort(host.Address, "0"))
		return err
	})
	if err != nil {
		return nil, err
	}
	r.StartTLS()
	r.Client().Transport.(*http.Transport).TLSClientConfig.ServerName = r.Certificate().DNSNames[0]
	return r, nil
}

func storeSynced(dir string, content io.Reader) error {
	folder, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer folder.Close()
	file, err := os.Create(filepath.Join(dir, "plain-copy"))
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Sync(), file.Close(), folder.Sync())
}

func sendFile(ctx context.Context, to *httptest.Server, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, to.URL, file)
	if err != nil {
		return err
	}
	req.ContentLength = info.Size()
	resp, err := to.Client().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, answer)
	}
	return err
}
