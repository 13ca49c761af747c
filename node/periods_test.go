package node

import "time"

// The tests of the whole agent expect these periods of its features.
const (
	closingsResetAfter    = 10 * time.Minute
	diskCheckInterval     = 10 * time.Second
	eventBatchInterval    = time.Second
	firstRepairDelay      = time.Minute
	growRetryInterval     = time.Minute
	maxImageListSleep     = time.Minute
	prePulledImageTTL     = 24 * time.Hour
	renameRetry           = 5 * time.Second
	rollbackWindow        = 24 * time.Hour
	routineReportInterval = time.Second
	saveLogsTimeout       = 3 * time.Second
	volumeCheckInterval   = 10 * time.Second
)
