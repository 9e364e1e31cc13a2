// Package dnssettings reads the ConfigMap with the administrator's entries and resolvers for cluster DNS.
//
// Agents apply the settings, and servers reject invalid settings. Holt never writes the ConfigMap.
package dnssettings
