// Package simulation has only tests. They run real servers and real agents on fake engines, in virtual time: releases,
// builds, lost data, and random lives. Start at lifeCluster.
package simulation
