// Package appid has the IDs by which the routes for logs, the history and the console refer to an app.
// An app is a top-level workload, or a pod without a built-in controller. The package server/diagnosis/apps finds the app
// of an object.
package appid
