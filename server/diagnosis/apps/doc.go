// Package apps finds the app that an object belongs to. An app is a top-level workload: the console and the history group
// pods by it. A pod without a built-in controller is an app by itself.
//
// The package also judges the state of a pod and the health of an app. All functions are pure.
package apps
