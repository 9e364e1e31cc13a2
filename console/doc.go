// Package console serves the console's page: the files that make console builds from src into dist.
// dist is committed, so that go install needs no Node.js.
package console
