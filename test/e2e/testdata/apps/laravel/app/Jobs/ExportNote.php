<?php
namespace App\Jobs;

use App\Models\Note;

class ExportNote implements \Illuminate\Contracts\Queue\ShouldQueue
{
    use \Illuminate\Bus\Queueable, \Illuminate\Foundation\Bus\Dispatchable, \Illuminate\Queue\SerializesModels;

    public function __construct(public Note $note)
    {
    }

    public function handle()
    {
        file_put_contents(storage_path('app/exports'), "{$this->note->text}\n", FILE_APPEND);
    }
}
