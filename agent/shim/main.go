//go:build linux && cgo

package main

import "github.com/holt-project/holt/agent/shim/program"

func init() { program.InitContainer() }

func main() { program.Main() }
