<?php
namespace App\Console;

use Illuminate\Console\Scheduling\Schedule;

class Kernel extends \Illuminate\Foundation\Console\Kernel
{
    protected function schedule(Schedule $schedule)
    {
        $schedule->call(fn () => file_put_contents(storage_path('app/digest'), 'digest sent'))->everyMinute();
    }
}
