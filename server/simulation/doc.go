// Package simulation has only tests. They run a real server and real agents on fake engines, in virtual time: releases,
// builds, lost data, and random lives. Start at lifeCluster.
package simulation
