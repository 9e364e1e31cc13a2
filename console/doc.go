// Package console serves the web console's static files, which "make console" builds from src into dist.
// The dist directory is committed so that "go install" works without Node.js.
package console
