// Package apps names the app of an object. An app is a top-level workload: the console and the history group pods by it.
// A pod without a built-in controller is an app by itself.
package apps
