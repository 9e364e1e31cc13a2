package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// cache is what one run leaves for the next.
type cache struct {
	// Source identifies the kube-apiserver and the cluster that gave the answers.
	Source  string
	Answers map[id]answer
	// Differed has the cases that had an unexplained difference when they last ran.
	Differed map[id]bool
}

// readCache returns an empty cache if the file is missing, or is from another binary or another cluster.yaml.
func readCache(file, apiserver string) (*cache, error) {
	binary, err := os.Stat(apiserver)
	if err != nil {
		return nil, fmt.Errorf("%w; make compare builds it", err)
	}
	cluster, err := files.ReadFile("cluster.yaml")
	if err != nil {
		return nil, err
	}
	source := fmt.Sprint(binary.Size(), string(cluster))
	empty := &cache{source, map[id]answer{}, map[id]bool{}}
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return empty, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	c := &cache{Answers: map[id]answer{}, Differed: map[id]bool{}}
	if gob.NewDecoder(f).Decode(c) != nil || c.Source != source {
		return empty, nil
	}
	return c, nil
}

func (c *cache) write(file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(gob.NewEncoder(f).Encode(c), f.Close())
}
