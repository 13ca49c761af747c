class NotesController < ActionController::Base
  skip_forgery_protection

  def home
    @count = Note.count
  end

  def index
    render plain: Note.pluck(:text).map { |text| "text=#{text}\n" }.join
  end

  def create
    ExportNoteJob.perform_later(Note.create!(text: params[:text]))
    head :created
  end

  def exports
    render plain: ExportNoteJob::FILE.exist? ? ExportNoteJob::FILE.read : ""
  end
end
