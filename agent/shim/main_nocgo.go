//go:build !linux || !cgo

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "holt-shim cannot run containers because it was built without cgo or not for Linux; build it with: make build")
	os.Exit(1)
}
