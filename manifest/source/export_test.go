package source

const (
	SkippedFileMessage = skippedFileMessage
	MaxSkippedNotes    = maxSkippedNotes
)
