package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/sync/errgroup"
)

const (
	layers    = 10
	layerSize = 50 << 20 // bytes of files in a layer
)

// sample is the image, in a registry.
type sample struct {
	ref    string
	server *http.Server
}

// newSample makes the image and serves it until close.
func newSample(ctx context.Context) (*sample, error) {
	img, err := build(ctx)
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &sample{ref: listener.Addr().String() + "/bench/image:1",
		server: &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}}
	go func() { _ = s.server.Serve(listener) }() // ends with Close, which says what went wrong
	ref, err := name.ParseReference(s.ref)
	if err == nil {
		err = remote.Write(ref, img, remote.WithContext(ctx))
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *sample) close() error { return s.server.Close() }

// build makes the layers, the same in every run.
func build(ctx context.Context) (v1.Image, error) {
	all := make([]v1.Layer, layers)
	group, _ := errgroup.WithContext(ctx)
	group.SetLimit(runtime.NumCPU())
	for i := range all {
		group.Go(func() (err error) {
			all[i], err = layer(uint64(i))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(img, all...)
}

// layer has files as programs and libraries are: most of them small, and about half their size when compressed.
func layer(seed uint64) (v1.Layer, error) {
	random := rand.New(rand.NewPCG(seed, 1))
	words := make([][]byte, 4096)
	for i := range words {
		words[i] = make([]byte, 3+random.IntN(12))
		for j := range words[i] {
			words[i][j] = byte(random.Uint32())
		}
	}
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	t := tar.NewWriter(z)
	left := layerSize
	for n := 0; left > 0; n++ {
		size := min(left, 1<<(10+random.IntN(11))) // 1 KiB to 1 MiB
		left -= size
		content := make([]byte, 0, size+16)
		for len(content) < size {
			content = append(content, words[random.IntN(len(words))]...)
		}
		hdr := &tar.Header{Typeflag: tar.TypeReg, Name: fmt.Sprintf("usr/lib/l%d/d%d/f%d", seed, n%40, n), Mode: 0o644, Size: int64(size)}
		if err := t.WriteHeader(hdr); err != nil {
			return nil, err
		}
		if _, err := t.Write(content[:size]); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(t.Close(), z.Close()); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed.Bytes())), nil })
}
