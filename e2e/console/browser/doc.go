// Package browser drives headless Chromium as a user does: it waits for text, clicks, and types.
// The browser resolves no name, so it reaches only loopback and local clusters.
//
// One goroutine uses a Tab. After its first failure a Tab does nothing more, and Err returns that failure.
package browser
