// Command console measures the console with 5,000 pods, and the memory that the history adds to an idle server.
// Run it as root, with make bench TABLES=console.
package main
