//go:build linux && cgo

// Names are resolved as in the build without cgo.
//go:debug netdns=go

package main

import _ "github.com/holt-project/holt/agent/shim/builtin"
