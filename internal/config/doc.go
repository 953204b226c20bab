// Package config reads etcd's server flags, ETCD_* environment variables and YAML or JSON file into one validated
// Config.
//
// table.go lists every flag of etcd 3.7 and of Keelson, with its class, its default and the field that receives its
// value. The settings come either from the config file alone, or from the command line and the environment. Parse then
// validates the Config as etcd does, and adds a warning for each setting that has no effect. Parse fails if an ignored
// setting, such as a misspelled TLS key, asks for a protection that the member would then run without.
//
// Invariants: a Config returned by Parse has passed every check that needs neither the stored data nor the network.
// The server calls Config.CheckBootstrap for an empty data directory. Package bootstrap checks what needs DNS or other
// members.
//
// Limits: MaxConfigFileBytes for the file.
package config
