package main

import (
	"fmt"
	"os"
	"strings"
)

const listFile = "e2e/gates/list.txt"

// gate is one run of at most half an hour.
type gate struct {
	// name is GROUP or GROUP/PART.
	name string
	// arguments are those of make, quoted for the shell.
	arguments string
}

// readLines returns the lines of a file that are neither empty nor comments.
func readLines(file string) ([]string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var lines []string
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines, nil
}

func readGates() ([]gate, error) {
	lines, err := readLines(listFile)
	if err != nil {
		return nil, err
	}
	var gates []gate
	for _, line := range lines {
		name, arguments, ok := strings.Cut(line, " ")
		if !ok {
			return nil, fmt.Errorf("%s: the gate %s has no arguments for make", listFile, name)
		}
		gates = append(gates, gate{name, strings.TrimSpace(arguments)})
	}
	return gates, nil
}
