// Package externalhosts keeps the record that tells nodes which addresses the sites may dial: see external.Record.
//
// The controller adds targets only when it creates the record, which happens once in the life of an upgraded cluster. From
// then on it fixes their addresses, and removes targets. So nothing that a namespace writes can extend the record.
package externalhosts
