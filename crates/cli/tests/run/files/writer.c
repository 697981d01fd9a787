/* Executes the operations on standard input with the streams of the C library, and is killed. writer.lua does the same. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

int main(void) {
  static char bytes[1 << 17];
  char operation[16], word[16];
  long first, second;
  FILE *file = NULL;
  while (scanf("%15s %15s %ld %ld", operation, word, &first, &second) == 4) {
    if (!strcmp(operation, "open")) {
      sprintf(bytes, "file%ld", first);
      file = fopen(bytes, word);
    } else if (!strcmp(operation, "setvbuf")) {
      setvbuf(file, NULL, word[0] == 'n' ? _IONBF : word[0] == 'l' ? _IOLBF : _IOFBF, first);
    } else if (!strcmp(operation, "write")) {
      memset(bytes, word[0], first);
      bytes[second] = '\n';
      fwrite(bytes, 1, first, file);
    } else if (!strcmp(operation, "seek")) {
      fseek(file, first, word[0] == 's' ? SEEK_SET : word[0] == 'c' ? SEEK_CUR : SEEK_END);
    } else if (!strcmp(operation, "read")) {
      fread(bytes, 1, first, file);
    } else if (!strcmp(operation, "flush")) {
      fflush(file);
    } else {
      fclose(file);
    }
  }
  raise(SIGKILL);
}
