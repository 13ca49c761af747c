class ExportNoteJob < ActiveJob::Base
  FILE = Rails.root.join("storage/exports")

  def perform(note)
    FILE.write("#{note.text}\n", mode: "a")
  end
end
