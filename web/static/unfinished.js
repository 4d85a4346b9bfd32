// Reloads unfinished.html. A `Refresh` header would not reload an address that has a fragment.
setTimeout(() => location.reload(), 3000);
