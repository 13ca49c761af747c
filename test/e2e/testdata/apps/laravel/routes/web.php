<?php
use App\Jobs\ExportNote;
use App\Models\Note;
use Illuminate\Support\Facades\Route;

Route::get('/', fn () => view('home', [
    'assets' => json_decode(file_get_contents(public_path('build/manifest.json')), true),
    'count' => Note::count(),
]));
Route::get('/orders', fn () => Note::pluck('text')->map(fn ($text) => "text=$text\n")->join(''));
Route::post('/orders', function () {
    ExportNote::dispatch(Note::create(['text' => request('text')]));
    return response('', 201);
});
Route::get('/files/{name}', function ($name) {
    $file = storage_path("app/$name");
    return is_file($file) ? file_get_contents($file) : '';
})->whereAlpha('name');
