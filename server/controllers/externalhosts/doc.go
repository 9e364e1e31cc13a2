// Package externalhosts maintains the record that tells nodes which addresses Ingresses and Gateways may connect to. See
// external.Record.
//
// The controller only adds targets when it creates the record, which happens once in the life of an upgraded cluster.
// After that, it only fills in their addresses and removes targets, so nothing that a namespace writes can extend the
// record.
package externalhosts
