// Package logsapi has the stream of merged container logs that holt tail and the console read.
// The package server/monitoring/history/logs serves the route.
package logsapi
