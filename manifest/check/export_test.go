package check

const MaxNoteGroups = maxNoteGroups
